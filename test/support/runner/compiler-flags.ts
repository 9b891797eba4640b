/**
 * V8 flags for the processes that run tests and seeds. A simulation runs much code for a short time,
 * so the optimizing compiler would use almost half of its CPU time. The programs that tests start
 * keep Node's defaults.
 */
export const COMPILER_FLAGS: readonly string[] = ['--no-turbo-inlining']
