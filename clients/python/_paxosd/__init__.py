"""The implementation of paxosd_client. Import that module instead of this package."""

# The version of the npm package that ships this directory.
VERSION = "2.0.0"
