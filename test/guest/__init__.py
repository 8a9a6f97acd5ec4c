"""A throwaway Debian 12 under qemu, for tests that need a kernel of their own. Start with machine.py."""
