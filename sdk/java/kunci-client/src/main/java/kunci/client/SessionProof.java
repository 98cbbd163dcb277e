package kunci.client;

/** The id and the secret with which a request names its session. */
record SessionProof(String id, Secret secret) {
  /** The arguments of a request about the session itself. */
  String arguments() {
    return id + " " + secret.reveal();
  }

  /** The fields of a request about a lock; none for null. */
  static String fields(SessionProof session) {
    return session == null ? "" : " session=" + session.id + " secret=" + session.secret.reveal();
  }
}
