// For commands that people paste into a shell.

export interface Endpoint {
  /** Without brackets. */
  host: string;
  port: string;
  /** With the port, and brackets around an IPv6 address. */
  authority: string;
  isLoopback: boolean;
}

/** A listener's address as a client would use it. One on all interfaces is reached like the console, or at `host`. */
export function endpointOf(address: string, host = location.hostname): Endpoint {
  const colon = address.lastIndexOf(":");
  const listensOn = address.slice(0, colon);
  const name = listensOn === "0.0.0.0" || listensOn === "[::]" ? host : listensOn;
  const port = address.slice(colon + 1);
  const isLoopback = listensOn.startsWith("127.") || listensOn === "[::1]";
  return { host: name.replace(/^\[|\]$/g, ""), port, authority: `${name}:${port}`, isLoopback };
}

/** A tag for templates that makes each value one word of a POSIX shell. */
export function shell(text: TemplateStringsArray, ...values: (string | number)[]): string {
  const quote = (value: string): string =>
    /^[\w@%+=:,./-]+$/.test(value) ? value : `'${value.replaceAll("'", String.raw`'\''`)}'`;
  return String.raw({ raw: text }, ...values.map(String).map(quote));
}
