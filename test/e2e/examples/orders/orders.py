"""A shop with the commands web, worker and migrate. An order is a synced file, and then a row that names the file."""
import http.server, json, os, signal, sys, threading, time, uuid
from contextlib import closing
import psycopg2

# What differs between releases: `column` is the name that the code uses, and `migrations` are SQL statements.
RELEASE = json.load(open("/app/release.json"))


def connect():
    password = open("/run/secrets/password").read().strip()
    return closing(psycopg2.connect(host="db", user="blog", password=password, connect_timeout=60))


def query(sql, *values):
    with connect() as db, db, db.cursor() as cursor:
        cursor.execute(sql, values)
        return cursor.fetchall() if cursor.description else None


def place_order():
    name = uuid.uuid4().hex
    with open(f"/uploads/{name}", "w") as file:
        file.write(name)
        file.flush()
        os.fsync(file.fileno())
    query(f"insert into orders ({RELEASE['column']}) values (%s)", name)
    return name


def audit():
    rows = [name for (name,) in query(f"select {RELEASE['column']} from orders")]
    has_file = lambda name: os.path.exists(f"/uploads/{name}") and open(f"/uploads/{name}").read() == name
    return json.dumps({"rows": rows, "withoutFile": [name for name in rows if not has_file(name)]})


def home():
    assert os.environ["KEY"] == "right", "KEY is wrong"
    query(f"select {RELEASE['column']} from orders limit 1")
    return RELEASE["name"]


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        pages = {"/": home, "/order": place_order, "/audit": audit, "/healthz": lambda: "ok"}
        try:
            status, body = 200 if self.path == "/healthz" else int(os.environ["STATUS"]), pages[self.path]()
        except Exception as error:
            status, body = 500, repr(error)
            print(body, flush=True)
        self.send_response(status)
        self.send_header("content-length", len(body))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


def web():
    http.server.ThreadingHTTPServer.request_queue_size = 128
    with http.server.ThreadingHTTPServer(("", 8000), Handler) as server:
        server.daemon_threads = False
        signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
        server.serve_forever()


def worker():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    while True:
        try:
            query("update orders set shipped = true where not shipped")
        except psycopg2.OperationalError as error:
            print(error, flush=True)
        time.sleep(2)


def migrate():
    query("create table if not exists migrations (sql text primary key)")
    for sql in RELEASE["migrations"]:
        if not query("select 1 from migrations where sql = %s", sql):
            query(f"{sql}; insert into migrations values (%s)", sql)


{"web": web, "worker": worker, "migrate": migrate}[sys.argv[1]]()
