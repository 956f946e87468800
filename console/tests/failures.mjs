// What the console shows while nodes fail and return.
import assert from "node:assert/strict";
import { adminPage, api, card, go, inspect, logIn, nodes, rig, SECTIONS, sees, story } from "./support.mjs";

/**
 * How long the page takes to show it. The figure is printed, not asserted: the machine may be busy.
 */
async function measure(what, act, appears) {
  await act();
  const began = performance.now();
  await appears();
  console.log(`${what} appears after ${Math.round(performance.now() - began)} ms`);
}

story("failures", (it) => {
  let page;
  const healthy = async () => {
    assert.ok((await rig("cli", 0, "health", "--wait", "120s")).healthy);
    await sees(card(page, "Is my data safe?"), "Protected");
  };

  it("shows each killed node with its cure, also with a named token", async () => {
    const { token } = await api("POST", "tokens", { name: "watcher", role: "operator" });
    await api("POST", "volumes", { name: "busy", bytes: "1GiB" });
    for (const [victim, watcher] of [
      [0, 1],
      [1, 2],
      [2, 0],
    ]) {
      await page?.context().close();
      page = await logIn({ Token: token }, watcher);
      await healthy();
      await measure(
        "a killed node",
        () => rig("signal", victim, "kill"),
        () => sees(page, "2 of 3 nodes up"),
      );
      await sees(card(page, "Is my data safe?"), /At risk|navailable/);
      await sees(card(page, "Problems"), /cairn node remove \w+ --dead/);
      if (victim !== 2) await rig("signal", victim, "start");
    }
    await sees(card(page, "Is my data safe?"), "Survives no failure");
    await inspect(page, "failing-overview");
    await go(page, "nodes");
    await sees(page, /The cluster is not healthy\. Node \w+ at \S+ does not respond/i);
    await card(page, "Links").getByRole("row", { name: /Down/ }).nth(1).waitFor();
    await inspect(page, "failing-nodes");
  });

  it("shows the rebuild when the node returns", async () => {
    await rig("load_volume", "busy", "write", 16);
    await api("POST", "cluster/rebuild-rate", { bytes_per_second: "2MiB" });
    await rig("cli", 0, "volume", "import", "filled", await rig("random_file", 96));
    await rig("stop_loads");
    await rig("signal", 2, "start");
    await sees(card(page, "Rebuilding redundancy"), /[1-9][\d.]* MiB copied/);
    assert.ok(Number(await page.getByRole("progressbar").getAttribute("aria-valuenow")) < 100);
    await inspect(page, "failing-rebuild");
    await api("POST", "cluster/rebuild-rate", { bytes_per_second: 0 });
    await go(page, "overview");
    await healthy();
  });

  it("shows a node that hangs", async () => {
    await measure(
      "a frozen node",
      () => rig("signal", 1, "pause"),
      () => sees(page, "2 of 3 nodes up"),
    );
    await rig("signal", 1, "resume");
    await healthy();
  });

  it("shows every page without a quorum", async () => {
    await page.context().close();
    page = await adminPage();
    await sees(card(page, "Is my data safe?"), "Protected");
    for (const victim of [1, 2]) await rig("signal", victim, "kill");
    await sees(card(page, "Is my data safe?"), /^Unavailable/);
    await sees(card(page, "Is it fast?"), "Stalled");
    await sees(card(page, "When is it full?"), "Unknown");
    // Each of these leaves a request behind that waits for the quorum. They must not keep the health from its polls.
    for (const section of SECTIONS.toReversed()) {
      await go(page, section);
      await page.locator(`nav a[aria-current][href="#/${section}"]`).waitFor();
      if (["users", "nodes", "pools"].includes(section)) await inspect(page, `outage-${section}`);
    }
    await sees(card(page, "Is my data safe?"), "1 of 3 nodes up");
    await inspect(page, "outage-overview");
    for (const victim of [1, 2]) await rig("signal", victim, "start");
    await healthy();
  });

  it("claims nothing while its own node is gone, and names the others", async () => {
    await page.reload();
    await page.waitForResponse(/cluster\/status/);
    await rig("signal", 0, "kill");
    await sees(card(page, "Is my data safe?"), "Unknown");
    await page.getByRole("link", { name: nodes[1].endpoints.admin }).waitFor();
    await inspect(page, "failing-own-node");
    await rig("signal", 0, "start");
    await sees(page, "Your session has ended.");
  });
});
