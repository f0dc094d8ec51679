"""The admin of a role."""

from support.logins import get_token, new_admin
from support.servers import ok


class Tenant:
    def __init__(self, cluster, role):
        self.cluster, self.role = cluster, role
        admin = new_admin(cluster, role=role, permissions=["add_users", "edit_users", "del_users", "view_users"])
        self.token = get_token(cluster.admins[0], admin).json()["access_token"]

    def rest(self, method, path, body=None):
        return self.cluster.rest(method, path, body, self.token)

    def add(self, **fields):
        return ok(self.rest("POST", "users", self.cluster.record(**fields))).json()
