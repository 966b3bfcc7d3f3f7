"""The client of renegotiation.ts. Node's own client cannot change its certificate within a connection."""
import json
import socket
import sys

from OpenSSL import SSL, crypto


def present(connection, pair):
    connection.use_certificate(crypto.load_certificate(crypto.FILETYPE_PEM, pair["cert"]))
    connection.use_privatekey(crypto.load_privatekey(crypto.FILETYPE_PEM, pair["key"]))


def get(connection, path):
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    return connection.recv(65536).decode().splitlines()[0]


def attack(port, path, first, second):
    context = SSL.Context(SSL.TLS_CLIENT_METHOD)
    context.set_max_proto_version(SSL.TLS1_2_VERSION)
    connection = SSL.Connection(context, socket.create_connection(("127.0.0.1", port)))
    connection.set_connect_state()
    present(connection, first)
    connection.do_handshake()
    present(connection, second)
    connection.renegotiate()
    connection.do_handshake()
    return get(connection, path)


try:
    print(attack(**json.loads(sys.argv[1])))
except SSL.Error as error:
    print(error)
