"""Runs a program for which setsockopt(SO_BUF_LOCK) fails, as it does before Linux 5.15.

without_buffer_lock.py PROGRAM [ARGUMENT]...
"""

import ctypes
import errno
import os
import platform
import struct
import sys

SETSOCKOPT = {"x86_64": 54, "aarch64": 208}[platform.machine()]
SO_BUF_LOCK = 72
LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
CALL_AT, THIRD_ARGUMENT_AT = 0, 32
ALLOW, FAIL = 0x7FFF0000, 0x00050000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, MODE_FILTER = 22, 38, 2
FILTER = [(LOAD, 0, 0, CALL_AT), (JUMP_IF_EQUAL, 0, 3, SETSOCKOPT),
          (LOAD, 0, 0, THIRD_ARGUMENT_AT), (JUMP_IF_EQUAL, 0, 1, SO_BUF_LOCK),
          (RETURN, 0, 0, FAIL | errno.ENOPROTOOPT), (RETURN, 0, 0, ALLOW)]

if __name__ == "__main__":
    prctl = ctypes.CDLL(None).prctl
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in FILTER))
    program = struct.pack("HP", len(FILTER), ctypes.addressof(code))
    if prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 or prctl(PR_SET_SECCOMP, MODE_FILTER, program) != 0:
        sys.exit("seccomp is not available")
    os.execv(sys.argv[1], sys.argv[1:])
