# Replaces the configuration files that documented commands name.
data-dir: data
