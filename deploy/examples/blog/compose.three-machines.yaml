# With these keys, any one of three machines may die. Add this file to compose.yaml with a second -f.
services:
  postgres:
    x-trireme:
      standbys: 2

volumes:
  uploads:
    x-trireme:
      max_loss: 2m
