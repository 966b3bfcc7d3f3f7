services:
  postgres:
    x-trireme: { standbys: 2 }
