x-trireme: { max_loss: 2m }
services:
  roundcubemail:
    expose: [9000] # nginx's connections then wait for the next pod; without it, a release has downtime
