package kunci.client;

/** A lease id or an access token, which no {@code toString} shows. */
record Secret(String reveal) {
  @Override
  public String toString() {
    return "(secret)";
  }
}
