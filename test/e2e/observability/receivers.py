"""A mail server and a webhook, which print each message as a line of JSON. Arguments: ADDRESS SIGNING_KEY [CERT KEY]."""
import base64, email, email.policy, hmac, json, socket, ssl, sys, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

address, signing_key, *certificate = sys.argv[1:]


def report(**fields):
    sys.stdout.write(json.dumps(fields) + "\n")
    sys.stdout.flush()


class Mailbox:
    async def handle_RCPT(self, server, session, envelope, recipient, options):
        if recipient.startswith("nobody@"):
            return "550 no such user"
        envelope.rcpt_tos.append(recipient)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        text = mail.get_content().replace("\r\n", "\n")
        report(via="mail", to=",".join(envelope.rcpt_tos), title=mail["subject"], text=text)
        return "250 OK"


class Webhook(BaseHTTPRequestHandler):
    def respond(self, status):
        self.send_response(status)
        self.end_headers()

    def do_GET(self):
        report(via="heartbeat", to=self.path, title="", text="")
        self.respond(200)

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        timestamp = self.headers["webhook-timestamp"]
        signed = f"{self.headers['webhook-id']}.{timestamp}.".encode() + body
        digest = hmac.digest(base64.b64decode(signing_key.removeprefix("whsec_")), signed, "sha256")
        is_signed = self.headers["webhook-signature"] == "v1," + base64.b64encode(digest).decode()
        if not is_signed or abs(time.time() - int(timestamp)) > 300:
            return self.respond(401)
        data = json.loads(body)["data"]
        report(via="webhook", to=self.path, title=data["title"], text=data["text"], alerts=data["alerts"])
        self.respond(204)

    def log_message(self, *args):
        pass


def serve_mail(**options):
    with socket.create_server((address, 0)) as probe:
        port = probe.getsockname()[1]
    Controller(Mailbox(), hostname=address, port=port, server_hostname="receivers", ready_timeout=60, **options).start()
    return port


def authenticate(server, session, envelope, mechanism, login):
    return AuthResult(success=(login.login, login.password) == (b"tri", b"p@ss"), handled=False)


ports = {"smtp": serve_mail()}
if certificate:
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(*certificate)
    ports["starttls"] = serve_mail(tls_context=tls, authenticator=authenticate)
    ports["smtps"] = serve_mail(ssl_context=tls, authenticator=authenticate, auth_require_tls=False)
    ports["cleartextLogin"] = serve_mail(authenticator=authenticate, auth_require_tls=False)
web = ThreadingHTTPServer((address, 0), Webhook)
report(ports={**ports, "http": web.server_port})
web.serve_forever()
