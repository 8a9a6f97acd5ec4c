"""For tests that end with a delivery or a lease unsettled, which a daemon would wait 18 s for."""

# The last two seconds are for closing, as with the default.
SHORT_DRAIN = {"limits": {"drain_timeout": "4s"}}
