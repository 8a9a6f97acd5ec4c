"""Generated services: see ../README.md."""
