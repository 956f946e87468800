// A node's page with a failing disk.
import { adminPage, api, card, go, inspect, sees, story } from "./support.mjs";

story("hardware", (it) => {
  it("shows the SMART data of each disk", async () => {
    const page = await adminPage();
    await go(page, "nodes", (await api("GET", "status")).node_id);
    for (const text of ["Example 30TB", "SN-fake0", "Failing", "7 %", "41 °C"])
      await sees(card(page, "Hardware"), text);
    await inspect(page, "hardware");
  });
});
