/** The paxosd client library and application SDK. */
module paxosd {
  exports paxosd;
}
