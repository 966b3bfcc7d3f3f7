# Both sides of `tri bench swarm` deploy this file.
version: "3.8"
services:
  web:
    image: trireme.local/hello:1
    deploy:
      replicas: 3
