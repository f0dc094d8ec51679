"""The file server: Linux's NFS server and Samba at Debian's defaults. The back office's program runs here too."""

from machines import Machine

SERVICE = 822
OFFICE = 1500
SHARE = "/srv/flotilla"
# The options are those of docs/file-systems.md, except in the last line.
MOUNTS = {
    "nfs4": "-t nfs nas:/files -o vers=4.2,hard,lookupcache=none",
    "nfs3": "-t nfs nas:/files -o vers=3,hard,lookupcache=none",
    "smb": f"-t cifs //nas/files -o username=smb,password=shares,uid={SERVICE},gid={SERVICE},actimeo=0",
    "careless": "-t nfs nas:/files -o vers=4.2,soft",
}
MISSING_OPTIONS = {"careless": ["lookupcache=none", "hard"]}
# The defaults include sync, root_squash, delegations, and 90 s of lease and of grace. Only the Rust tests use /scratch.
SETUP = rf"""
[ ! -e /files ] || exit 0
install -d -o {SERVICE} -g {SERVICE} /files /scratch
echo '/files 10.0.0.0/24(rw,no_subtree_check)' >/etc/exports
echo '/scratch 10.0.0.0/24(rw,no_subtree_check,no_root_squash)' >>/etc/exports
groupadd -g {SERVICE} smb
useradd -r -u {SERVICE} -g {SERVICE} smb
printf '[files]\npath = /files\nread only = no\n' >/etc/samba/smb.conf
printf 'shares\nshares\n' | smbpasswd -s -a smb
"""


class FileServer(Machine):
    def power_on(self):
        super().power_on()
        self.run(SETUP)
        self.run("systemctl start nfs-server smbd")
        self.end_grace()

    def end_grace(self):
        """Spares the next test the rest of a grace period."""
        self.run("for end in /proc/fs/*/*_end_grace; do grep -q Y $end || echo Y >$end; done")

    def await_end_of_grace(self):
        self.run("until grep -q Y /proc/fs/nfsd/v4_end_grace; do sleep 1; done")

    def has_delegated(self, path, machine):
        states = self.run(f"""
            info=$(grep -l '"{machine.address}:' /proc/fs/nfsd/clients/*/info)
            grep ":$(stat -c %i {path})\\"" $(dirname $info)/states || true""")
        return "type: deleg" in states

    def digests(self, folder):
        """Returns the MD5 of each file in and below a folder, by its path there."""
        lines = self.run(f"cd {folder}; find . -type f -exec md5sum {{}} +").splitlines()
        return {line[36:]: line[:32] for line in lines}

    def sizes(self, folder):
        lines = self.run(f"find {folder} -ignore_readdir_race -type f -printf '%P %s\\n'").splitlines()
        return {name: int(size) for name, size in map(str.split, lines)}
