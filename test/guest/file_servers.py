"""Linux's NFS server and Samba on a guest's loopback, and faults of the network between them and their mounts.

    nfs = Nfs(guest)
    folder = nfs.export()
    here, there = nfs.mount(folder), nfs.mount(folder, "vers=3")   # each has its own cache, as on two hosts
    with silent(nfs): ...
    with distant(guest, round_trip_ms=40): ...
"""

import contextlib
import uuid


def _new_folder(guest, parent):
    path = f"{parent}/{uuid.uuid4().hex[:8]}"
    guest.run(f"mkdir -p -m 777 {path}")
    return path


class Nfs:
    port = 2049

    def __init__(self, guest):
        self.guest = guest
        guest.run("mount -t nfsd nfsd /proc/fs/nfsd; mkdir -p /run/rpcbind /var/lib/nfs/v4recovery\n"
                  "rpcbind; exportfs -r; rpc.mountd")
        self.start()

    def start(self):
        """With the shortest grace period, in which clients can open no new file."""
        self.guest.run("sysctl -q fs.nfs.nlm_grace_period=10; rpc.nfsd --grace-time 10 --lease-time 10 64")

    def stop(self):
        self.guest.run("rpc.nfsd 0")

    def export(self, options="no_root_squash"):
        """A new folder that everyone may write to. The options are those of exports(5)."""
        folder = _new_folder(self.guest, "/srv/nfs")
        self.guest.run(f"exportfs -o rw,sync,insecure,no_subtree_check,{options} 127.0.0.0/8:{folder}")
        return folder

    def mount(self, folder, options="vers=4.2"):
        path = _new_folder(self.guest, "/mnt")
        self.guest.run(f"mount -t nfs -o nosharecache,nolock,{options} 127.0.0.1:{folder} {path}")
        return path


class Smb:
    port = 445

    def __init__(self, guest):
        self.guest = guest
        guest.write("/etc/samba/smb.conf", "[global]\nload printers = no\n[smb]\npath = /srv/smb\nwritable = yes\n")
        guest.run("mkdir -p /srv/smb /run/samba; yes test | smbpasswd -s -a root")
        self.start()

    def start(self):
        self.guest.run(f"smbd; until ss -Hltn sport {self.port} | grep -q .; do sleep 0.5; done")

    def stop(self):
        self.guest.run("pid=$(cat /run/samba/smbd.pid); kill -- -$pid; while kill -0 -- -$pid; do sleep 0.5; done")

    def export(self):
        return _new_folder(self.guest, "/srv/smb")

    def mount(self, folder, options="file_mode=0777,dir_mode=0777,mfsymlinks,actimeo=30"):
        path = _new_folder(self.guest, "/mnt")
        self.guest.run(f"mount -t cifs -o user=root,password=test,nosharesock,{options} "
                       f"//127.0.0.1{folder.removeprefix('/srv')} {path}")
        return path


@contextlib.contextmanager
def _fault(guest, begin, end):
    guest.run(begin)
    try:
        yield
    finally:
        guest.run(end)


def silent(server):
    """Meanwhile, no packet reaches the server."""
    rule = f"INPUT -p tcp --dport {server.port} -j DROP"
    return _fault(server.guest, f"iptables -A {rule}", f"iptables -D {rule}")


def distant(guest, round_trip_ms):
    """Meanwhile, the guest's loopback is slow. Connections with the host are not."""
    return _fault(guest, f"tc qdisc add dev lo root netem limit 100000 delay {round_trip_ms / 2}ms",
                  "tc qdisc delete dev lo root")
