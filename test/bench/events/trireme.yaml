# With a frontend for each machine, a machine's return moves a replica.
services:
  frontend:
    deploy:
      replicas: 3
