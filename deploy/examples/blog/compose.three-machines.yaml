# With these keys, any one of three machines may die. Add this file to compose.yaml with a second -f.
x-trireme:
  max_loss: 2m

services:
  postgres:
    x-trireme:
      standbys: 2
