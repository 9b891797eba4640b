/** Runs the contract's case with the given index. It changes the machine, so it runs only in the test's container. */
import { createNodeIo } from '../../../src/io/node-js.ts'
import { createSystemdHost } from '../../../src/io/systemd-host.ts'
import { checkContractCase, HOST_CONTRACT } from '../../simulation/harness/service-host/contract.ts'

const chosen = HOST_CONTRACT[Number(process.argv[2])]
if (!chosen) throw new Error('give the index of a case')
await checkContractCase(chosen, createSystemdHost(createNodeIo()))
