/* SPDX-License-Identifier: Apache-2.0 */
/* node_bootstrap: how a node that has no cluster id yet makes sure that a group gets one history
 * only (docs/internals/decisions/0009-roll-call.md). Such nodes exchange ORIGIN; any node answers
 * it.
 *
 * 1. Bootstrap has two phases. An empty node is *ready* when every other node of its cluster file
 *    has answered without a cluster id, and with the same layout of groups. It bootstraps its
 *    groups when all of them are ready. A cluster gets its id only after all its groups exist, so a
 *    node that knows an id never bootstraps one of the first groups. A node that has served a
 *    client still consents to a *founder*: a data directory that it knew before it bootstrapped.
 * 2. Until it is ready, an empty node joins the cluster of any node that reaches it, even one that
 *    its file does not name. The second phase ensures that no other node bootstraps meanwhile.
 * 3. A restored node exchanges nothing else with a peer until that has shown the same restore.
 * 4. An added partition is bootstrapped only after a majority of the oracle's replicas has sent its
 *    cluster map: an old map would not show that the partition exists already.
 * 5. A node with --restore proposes a clock, as the `cut_us` of a restore without a backup. Such
 *    nodes consent only to each other. Where they would bootstrap, they exit and restore with the
 *    highest clock. A node that has lost its disk later finds no such agreement, and rejoins.
 *    The clock stays in the data directory until the restore is complete. That disk has promised
 *    nothing while it is empty, so it may repeat the restore without a new agreement.
