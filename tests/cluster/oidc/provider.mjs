// An OpenID Connect provider on loopback. Each start makes new signing keys; the accounts are read at each login.
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import Provider from "oidc-provider";

const settings = () => JSON.parse(readFileSync(process.argv[2], "utf8"));
const { issuer, clients, subjectTypes } = settings();
const newKey = (type, options) => generateKeyPairSync(type, options).privateKey.export({ format: "jwk" });
const PROFILE = ["preferred_username", "name", "groups"];

const provider = new Provider(issuer, {
  clients,
  subjectTypes,
  jwks: { keys: [newKey("rsa", { modulusLength: 2048 }), newKey("ec", { namedCurve: "P-256" })] },
  cookies: { keys: [randomUUID()] },
  claims: { openid: ["sub"], profile: PROFILE, email: ["email"] },
  pkce: { required: () => true },
  ttl: { IdToken: (context, token) => token.available.token_seconds ?? 3600 },
  // The library's own pages load fonts from the internet.
  features: { devInteractions: { enabled: false }, claimsParameter: { enabled: true } },
  renderError: (context, error) => void (context.body = error),
  findAccount: (context, id) => ({ accountId: id, claims: () => ({ sub: id, ...settings().accounts[id] }) }),
  // Everyone has consented.
  async loadExistingGrant({ oidc }) {
    const grant = new provider.Grant({ clientId: oidc.client.clientId, accountId: oidc.session.accountId });
    grant.addOIDCScope("openid profile email");
    grant.addOIDCClaims(PROFILE);
    await grant.save();
    return grant;
  },
});

const serve = provider.callback();
createServer((request, response) => {
  const url = new URL(request.url, issuer);
  if (!url.pathname.startsWith("/interaction/")) return serve(request, response);
  const accountId = url.searchParams.get("account");
  if (accountId === null) {
    response.setHeader("Content-Type", "text/html");
    return response.end("<form><label>Account <input name=account></label><button>Sign in</button></form>");
  }
  const refusal = { error: "access_denied", error_description: "no such account" };
  const result = accountId in settings().accounts ? { login: { accountId } } : refusal;
  return provider.interactionFinished(request, response, result);
}).listen(Number(new URL(issuer).port), "127.0.0.1", () => console.log("listening"));
