// The topology with controls that inject faults. No other view has them.

import * as topology from "./cluster.js";
import { faults } from "./faults.js";

export { onsteps, refresh } from "./cluster.js";

/** @param {Element} main */
export function open(main) {
    faults.isModeOpen = true;
    return topology.open(main);
}

export function close() {
    faults.isModeOpen = false;
    topology.close();
}
