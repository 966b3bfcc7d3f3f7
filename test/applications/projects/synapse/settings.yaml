# Appended to the generated homeserver.yaml, in which the last of two equal keys counts.
database:
  name: psycopg2
  args: { host: db, dbname: synapse, user: synapse, password: synapse-database, cp_min: 5, cp_max: 10 }
rc_message: { per_second: 10, burst_count: 100 }
rc_login:
  address: { per_second: 10, burst_count: 100 }
  account: { per_second: 10, burst_count: 100 }
