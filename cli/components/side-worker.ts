/** The thread that `side-thread.ts` starts: a side server with the flags of its apiserver. */
import { type SideRequest, type SideResponse, startSideServer } from '../../apiserver/index.ts'
import { createNodePowers } from '../../platform/node/powers.ts'
import { serveTasks, workerDataOf } from '../../platform/node/worker-thread.ts'
import { type ApiserverFlags, configOf } from './apiserver.ts'

const flags = workerDataOf<ApiserverFlags>()
const powers = createNodePowers({ component: flags.name ?? 'apiserver', logLevel: flags.logLevel })
const server = startSideServer(powers, configOf(powers, flags))
serveTasks<SideRequest, SideResponse | undefined>((request, signal) => server.serve(request, signal))
