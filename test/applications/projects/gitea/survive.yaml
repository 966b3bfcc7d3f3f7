x-trireme: { max_loss: 2m }
services:
  server:
    # Its sshd listens at once, and its web server only after the database has started.
    x-trireme: { ready_port: 3000 }
