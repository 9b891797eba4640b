/** A start has failed, and fails again until an operator changes a setting or repairs the data. */
export class SettingError extends Error {}
