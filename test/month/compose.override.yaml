# Each release changes the backend. That of a bad release gets a port that is no number.
services:
  backend:
    environment:
      RELEASE: ${RELEASE}
      PORT: ${BACKEND_PORT}
