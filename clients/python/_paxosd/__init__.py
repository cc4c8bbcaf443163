"""The work behind paxosd_client, which is what programs import: nothing here is meant to be used directly."""

# That of the npm package which brings this folder.
VERSION = "0.4.0"
