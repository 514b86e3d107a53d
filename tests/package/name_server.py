"""A DNS server on 127.0.0.1 of a test's machine, which knows that nodeN.test is 10.0.0.N."""

import re
import socket

with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
    server.bind(("127.0.0.1", 53))
    print("ready", flush=True)
    while True:
        query, client = server.recvfrom(512)
        question = query[12:query.index(b"\0", 12) + 5]
        known = re.fullmatch(rb"\x05node(\d)\x04test\0\0\x01\0\x01", question)
        answer = b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4" + bytes([10, 0, 0, int(known[1])]) if known else b""
        server.sendto(query[:2] + b"\x81\x80\0\1\0" + bytes([bool(known)]) + bytes(4) + question + answer, client)
