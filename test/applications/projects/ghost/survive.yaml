x-trireme: { max_loss: 2m }
