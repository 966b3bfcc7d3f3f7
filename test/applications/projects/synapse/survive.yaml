x-trireme: { max_loss: 2m }
services:
  db:
    x-trireme: { standbys: 2 }
