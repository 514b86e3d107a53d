"""Stands in for a network plug-in, kube-proxy and the cluster's DNS. The test's own network namespace routes between those
of the pods. Network policies are not enforced."""

import collections
import ipaddress
import socket
import struct

from isolation import shell

GATEWAY, PODS = "10.244.0.1", "10.244.128.0/17"
API_SERVICE, SERVICES = "10.96.0.1", "10.96.0.0/16"
DOMAIN = "svc.cluster.local"
# Masquerading lets a pod reach itself through a Service.
RULES = """flush ruleset
table ip services {
    chain endpoints {
        %s
    }
    chain from_pods { type nat hook prerouting priority -100; jump endpoints; }
    chain from_tests { type nat hook output priority -100; jump endpoints; }
    chain leaving { type nat hook postrouting priority 100; ct status dnat masquerade; }
}"""
TYPE_A, CLASS_IN, AUTHORITATIVE_ANSWER, NXDOMAIN, NAME_OF_QUESTION = 1, 1, 0x8480, 3, 0xC00C  # RFC 1035, section 4.1


def resolv_conf(namespace):
    return f"search {namespace}.{DOMAIN} {DOMAIN} cluster.local\nnameserver {GATEWAY}\noptions ndots:5\n"


def forwarding_rules(service, endpoints):
    for port in service["spec"].get("ports", []):
        targets = ["%s . %d" % (endpoint["addresses"][0], ports[port.get("name", "")])
                   for endpoint, ports in endpoints if port.get("name", "") in ports]
        if targets:
            yield "ip daddr %s tcp dport %d dnat to numgen random mod %d map { %s }" % (
                service["spec"]["clusterIP"], port["port"], len(targets),
                ", ".join("%d : %s" % pair for pair in enumerate(sorted(targets))))


class Network:
    """Only for a process of isolation.py: it replaces the resolver's configuration and the packet filter."""

    def __init__(self, directory):
        self.addresses, self.names, self.rules = ipaddress.ip_network(PODS).hosts(), {}, None
        (directory / "resolv.conf").write_text(resolv_conf("default"))
        # The Services' addresses are local, so one without endpoints refuses connections.
        shell('ip link set lo up; ip address add "$1" dev lo; ip route add local "$2" dev lo\n'
              'echo 1 >/proc/sys/net/ipv4/ip_forward; mount --bind "$3" /etc/resolv.conf',
              GATEWAY, SERVICES, directory / "resolv.conf")

    def new_address(self):
        return str(next(self.addresses))

    @staticmethod
    def connect(pid, address):
        """Links the network namespace of that process, until it ends."""
        shell('ip link add "pod$1" up type veth peer name eth0 netns "$1"; ip address add "$3" peer "$2" dev "pod$1"\n'
              'printf "%s\\n" "link set lo up" "link set eth0 up" "address add $2 peer $3 dev eth0" '
              '"route add default via $3" | nsenter --net --target "$1" ip -batch -', pid, address, GATEWAY)

    def update(self, services, slices):
        """Derives the names and the forwarding rules from all Services and EndpointSlices."""
        ready, names, rules = collections.defaultdict(list), {}, []
        for piece in slices:
            ports = {port["name"]: port["port"] for port in piece["ports"] or []}
            ready[piece["metadata"]["labels"]["kubernetes.io/service-name"], piece["metadata"]["namespace"]] += [
                (endpoint, ports) for endpoint in piece["endpoints"] or [] if endpoint["conditions"]["ready"]]
        for service in services:
            key = service["metadata"]["name"], service["metadata"]["namespace"]
            name = ".".join([*key, DOMAIN])
            if service["spec"]["clusterIP"] == "None":
                names[name] = [endpoint["addresses"][0] for endpoint, _ in ready[key]]
                names |= {f"{endpoint['hostname']}.{name}": endpoint["addresses"]
                          for endpoint, _ in ready[key] if "hostname" in endpoint}
            else:
                names[name] = [service["spec"]["clusterIP"]]
                rules += forwarding_rules(service, ready[key])
        if rules != self.rules:
            shell('echo "$1" | nft -f -', RULES % "\n".join(rules))
        self.names, self.rules = names, rules

    def serve_names(self):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
            server.bind((GATEWAY, 53))
            while True:
                query, client = server.recvfrom(4096)
                try:
                    server.sendto(self._answer(query), client)
                except OSError:
                    continue  # the pod has ended, and its route with it

    def _answer(self, query):
        labels, rest = [], query[12:]
        while length := rest[0]:
            labels.append(rest[1:length + 1])
            rest = rest[length + 1:]
        question = query[12:len(query) - len(rest) + 5]
        addresses = self.names.get(b".".join(labels).decode().lower(), [])
        records = [struct.pack("!HHHIH4s", NAME_OF_QUESTION, TYPE_A, CLASS_IN, 0, 4, socket.inet_aton(address))
                   for address in addresses if int.from_bytes(rest[1:3], "big") == TYPE_A]
        flags = AUTHORITATIVE_ANSWER | (0 if addresses else NXDOMAIN)
        return struct.pack("!2sHHH4x", query, flags, 1, len(records)) + question + b"".join(records)
