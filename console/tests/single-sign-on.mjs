// tests/cluster/test_oidc.py sets up the provider "corp", its accounts and the linked groups.
import assert from "node:assert/strict";
import {
  adminPage,
  api,
  button,
  card,
  go,
  inspect,
  newPage,
  origin,
  otherHosts,
  perform,
  sees,
  story,
} from "./support.mjs";

otherHosts.push(new URL((await api("GET", "oidc-providers/corp")).issuer).host);

async function signOn(account, address = origin()) {
  const page = await newPage();
  await page.goto(address);
  await button(page, "Continue with corp").waitFor();
  await inspect(page, "single-sign-on");
  await button(page, "Continue with corp").click();
  await page.getByLabel("Account").fill(account);
  await button(page, "Sign in").click();
  return page;
}

story("single sign-on", (step) => {
  step("returns to the page that was asked for, with the role of the group", async () => {
    const page = await signOn("1001", `${origin(1)}/#/pools`);
    await sees(page.locator("aside"), "ann@corp");
    await sees(page.locator("h1"), "Pools");
    assert.equal(page.url(), `${origin(1)}/#/pools`);
    await page.reload();
    await button(page, "Log out").click();
    await button(page, "Continue with corp").waitFor();
  });

  step("tells people in no linked group why they are refused", async () => {
    await sees(await signOn("1003"), "your groups are: sales");
    assert.equal(await api("GET", "users/eve%40corp"), 404);
  });

  step("links a group, whose users and passwords stay with the provider", async () => {
    const page = await adminPage();
    await go(page, "groups");
    await perform(page, "Create group", {
      Name: "sales",
      "Identity provider": "corp",
      "Group at the provider": "sales",
    });
    await card(page, "Users").waitFor();
    assert.equal(await button(page, "Add users").count(), 0);
    const eve = await signOn("1003", `${origin()}/#/account`);
    await sees(eve, "Identity provider");
    assert.equal(await button(eve, "Change password").count(), 0);
  });

  step("shows that the users of a disabled provider are suspended", async () => {
    await api("POST", "oidc-providers/corp/update", { disabled: true });
    const page = await adminPage();
    await go(page, "users", "eve@corp");
    await sees(page, "Suspended");
    assert.equal(await button(page, "Set password").count(), 0);
    await api("POST", "oidc-providers/corp/update", { disabled: false });
  });

  step("shows the provider's refusal", async () => {
    await sees(await signOn("unknown"), "The provider has refused the login: no such account");
  });

  step("refuses a code that the tab has not asked for", async () => {
    const page = await newPage();
    await page.goto(`${origin()}/?code=x&state=y`);
    await sees(page, "This tab has not started that login");
  });
});
