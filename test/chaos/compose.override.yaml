services:
  frontend:
    image: trireme.local/blog-frontend:${RELEASE:-1}
    # Another cluster may be running the example.
    ports: !override ["${BLOG_PORT}:8080"]
