// Objects, identity, backups and files: from 100.
