"""The part "tls" of the comparison: what encryption costs a server, in CPU time per command. Each server runs alone, and has
a port with TLS and one without."""

import os
import shutil
import subprocess

from cluster import HOST, Client, Process, free_ports, lockstepd_path, release_ports, wait_for
from meters import cpu_us, load, say

KEYS = 10000


def certificates(args, directory):
    """Returns the servers' flags, and the environment of the load."""
    for words in (["init", directory], ["add", directory, "1", HOST], ["client", directory, "bench"]):
        subprocess.run([args.lockstep, "cert"] + words, check=True, stdout=subprocess.DEVNULL)
    authority, node, bench = (os.path.join(directory, name) for name in ("ca", "node-1", "bench"))
    return (["--tls-cert-file", node + ".crt", "--tls-key-file", node + ".key", "--tls-ca-cert-file", authority + ".crt"],
            {"LOCKSTEP_CACERT": authority + ".crt", "LOCKSTEP_CERT": bench + ".crt", "LOCKSTEP_KEY": bench + ".key",
             "LOCKSTEP_TLS": "yes"})


def get_cost(args, process, port, env):
    """Microseconds per GET. There are so few connections that the handshakes hardly count."""
    before = cpu_us(process)
    result = load(args, "%s:%d" % (HOST, port), "-c", 8, "-P", 16, "--keys", KEYS, "--mix", "get", "--time", args.time / 2,
                  env=env)
    if result["errors"] or not result["requests"]:
        raise RuntimeError("GET at %s: %s" % (process.argv[0], result["first_error"] or "no reply arrived"))
    return round((cpu_us(process) - before) / result["requests"], 3)


def measure(args, peers):
    """system -> the costs of each round"""
    directory = os.path.join(args.dir, "tls")
    shutil.rmtree(directory, ignore_errors=True)
    os.makedirs(directory)
    flags, secured = certificates(args, os.path.join(directory, "certificates"))
    commands = {"lockstep": [lockstepd_path(), "--dir", os.path.join(directory, "data")]}
    commands |= {name: [path, "--save", "", "--dir", directory] for name, path in peers.items()}
    ports = {name: free_ports(3) for name in commands}
    commands["lockstep"] += ["--peer-port", ports["lockstep"][2]]
    processes = {name: Process(argv + ["--bind", HOST, "--port", ports[name][0], "--tls-port", ports[name][1]] + flags,
                               os.path.join(directory, name + ".log")) for name, argv in commands.items()}
    costs = {name: [] for name in commands}
    try:
        for name, process in processes.items():
            wait_for(lambda name=name: Client(ports[name][0]).call("SET", "k", "v"), what="%s to answer" % name,
                     check=lambda process=process: process.alive() or cpu_us(process))
            load(args, "%s:%d" % (HOST, ports[name][0]), "--dist", "sequential", "--keys", KEYS, "--requests", KEYS)
        for _ in range(args.rounds):
            for name, process in processes.items():
                costs[name].append({"plain": get_cost(args, process, ports[name][0], None),
                                    "tls": get_cost(args, process, ports[name][1], os.environ | secured)})
                say("tls  %s: %s" % (name, costs[name][-1]))
    finally:
        for name, process in processes.items():
            process.kill()
            release_ports(ports[name])
    shutil.rmtree(directory)
    return costs
