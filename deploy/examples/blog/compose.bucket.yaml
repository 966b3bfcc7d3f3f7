# Stores the uploads in a bucket, so that the backends can run on any machine. Add this file to compose.yaml with a
# second -f. docs/guides/uploads.md creates the bucket, and copies the uploads that a blog already has.
services:
  backend:
    environment:
      UPLOADS: !reset null
      S3_URL: http://bucket:3900/uploads
      AWS_REGION: garage
      AWS_ACCESS_KEY_ID: ${S3_KEY:?}
      AWS_SECRET_ACCESS_KEY: ${S3_SECRET:?}
    volumes: !reset []

  bucket:
    image: dxflrs/garage:v2.2.0
    restart: unless-stopped
    environment:
      GARAGE_RPC_SECRET: ${GARAGE_SECRET:?}
    configs: [{ source: garage, target: /etc/garage.toml }]
    volumes: [bucket:/data]
    x-trireme: { ready_port: 3900 }

configs:
  garage:
    content: |
      metadata_dir = "/data/meta"
      data_dir = "/data/blocks"
      db_engine = "sqlite"
      metadata_fsync = true
      data_fsync = true
      replication_factor = 1
      rpc_bind_addr = "127.0.0.1:3901"
      s3_api = { api_bind_addr = "0.0.0.0:3900", s3_region = "garage" }

volumes:
  bucket:
