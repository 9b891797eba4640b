/** Errors after which restarting the server does not help. */

/** A start has failed, and fails again until an operator changes a setting or repairs the data. */
export class SettingError extends Error {}

/** The cluster goes on without this server, so a restart would not help. */
export class SupersededError extends Error {}
