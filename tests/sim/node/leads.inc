/* SPDX-License-Identifier: Apache-2.0 */
/* `make leads` writes this file: a bug, its scenario, and how many other schedules found it. */
{"ack_before_sync", 1},
