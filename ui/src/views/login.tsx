// The login form, for a cluster that requires authentication.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Empty } from "../parts/text";
import { hasLoggedIn, logIn, logout, needsLogin } from "../state/session";

export function LoginView() {
  return (
    <main class="view login" id="view" tabIndex={-1}>
      <h1>Log in</h1>
      {logout.value === "unconfirmed" && (
        <p class="note warn" role="status">
          You are logged out in this browser. No node has answered yet, so this page keeps trying to end the session in the cluster too.
        </p>
      )}
      {needsLogin.value && hasLoggedIn() && (
        <p class="note warn" role="status">
          Your login has ended, because its time is over or its access token is no longer valid.
        </p>
      )}
      {logout.value === "sending" ? <Empty>Logging out…</Empty> : isSecureContext ? <LoginForm /> : <Unsafe />}
    </main>
  );
}

function LoginForm() {
  const field = useRef<HTMLInputElement>(null);
  const [token, setToken] = useState("");
  const [isSending, setSending] = useState(false);
  const [failure, setFailure] = useState("");

  useLayoutEffect(() => field.current?.focus(), []);

  const send = async () => {
    setSending(true);
    setFailure("");
    try {
      await logIn(token.trim());
    } catch (error) {
      setFailure(error instanceof Error ? error.message : String(error));
      setSending(false);
      field.current?.select();
    }
  };
  const onSubmit = (event: { preventDefault: () => void }) => {
    event.preventDefault();
    if (!isSending) void send();
  };

  return (
    <form onSubmit={onSubmit}>
      <label>
        Access token
        <input
          ref={field}
          type="password"
          autocomplete="off"
          spellcheck={false}
          required
          aria-describedby="login-help"
          value={token}
          onInput={(event) => setToken(event.currentTarget.value)}
        />
      </label>
      <p class="dim" id="login-help">
        The cluster's administrator creates one with <code>kunci access token new</code>. You stay logged in for 12
        hours.
      </p>
      {failure && (
        <p class="note bad" role="alert">
          {failure}
        </p>
      )}
      <button type="submit" disabled={isSending}>
        {isSending ? "Logging in…" : "Log in"}
      </button>
    </form>
  );
}

/** A browser keeps no session here, and anybody on the way could read the access token. */
function Unsafe() {
  return (
    <p class="note bad" role="alert">
      This page was loaded without TLS, so an access token isn't safe here. Open it with https://, or through an SSH tunnel as
      http://localhost.
    </p>
  );
}
