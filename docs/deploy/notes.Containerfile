FROM notes
COPY --from=paxosd /paxosd /paxosd
STOPSIGNAL SIGTERM
ENTRYPOINT ["/paxosd/paxosd", "start", "--", "/entrypoint.sh", "serve"]
