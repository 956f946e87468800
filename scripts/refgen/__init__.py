"""The parts of scripts/reference. An input that they do not understand ends it with a message."""
