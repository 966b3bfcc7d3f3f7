services:
  frontend:
    image: trireme.local/blog-frontend:${RELEASE}
