"""The steps of `migrate back` without its check, for faults that begin after the check has passed."""

from lib.members import Member


def hand_back(server: Member, consul: Member, join: str = "") -> str:
    """Returns the answer of Quorate's server. `join` is the command's flag."""
    hold = {"Epoch": server.must("GET", "operator/migration")["Epoch"], "Phase": "to-consul", "HoldMs": 600_000, "Note": ""}
    epoch, leader = server.must("PUT", "operator/migration", hold), consul.must("GET", "status/leader")
    return server.request("PUT", f"operator/migration/hand-back?epoch={epoch}&server={leader}&{join.lstrip('-')}")[1]
