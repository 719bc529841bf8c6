"""Delays each HTTP/1.1 request to a server on loopback, as the way to a cloud does.

delay.py PORT SERVER_PORT MILLISECONDS
"""

import socket
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress

BUFFER_BYTES = 1 << 20


def pass_on(source: socket.socket, target: socket.socket, before_each_piece: Callable[[], None]) -> None:
    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    buffer = memoryview(bytearray(BUFFER_BYTES))
    with suppress(OSError):
        while count := source.recv_into(buffer):
            before_each_piece()
            target.sendall(buffer[:count])
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def relay(client: socket.socket, server_port: int, seconds: float) -> None:
    # Requests and answers take turns, so the first bytes after an answer begin a request.
    answered = threading.Event()
    answered.set()

    def delay_a_new_request() -> None:
        if answered.is_set():
            answered.clear()
            time.sleep(seconds)

    with client, suppress(OSError), socket.create_connection(("127.0.0.1", server_port)) as server:
        answers = threading.Thread(target=pass_on, args=(server, client, answered.set), daemon=True)
        answers.start()
        pass_on(client, server, delay_a_new_request)
        answers.join()


def main() -> None:
    port, server_port, milliseconds = map(int, sys.argv[1:])
    with socket.create_server(("127.0.0.1", port)) as listener:
        while True:
            client, _ = listener.accept()
            threading.Thread(target=relay, args=(client, server_port, milliseconds / 1000), daemon=True).start()


main()
