// Storage, calls between nodes, and volumes: from 1.
