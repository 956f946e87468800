"""A seeded test of what the clients of one file system see of each other's changes.

    system_calls.py      the calls on a mount
    smb_calls.py         the same by SMB
    client.py            a client, what its protocol promises, and the history of calls
    model.py             what a directory tree must contain
    rounds.py            one call at a time, so that each has exactly one right result
    races.py             all clients at once
    faults.py            a mount that holds leases is killed or frozen
    run.py               the mix of these, and the cluster
"""
