/** The part of a migration planner's input in which nothing hinders a migration. */
export const UNHINDERED = {
  settings: {},
  itemBytes: 0,
  lastSequence: 0,
  wallMs: 0,
  batchSize: { count: 1_000, bytes: 1e6 },
  fits: () => true,
  mayMigrateTo: () => true,
  memoryOf: () => ({ isRecent: true }),
}
