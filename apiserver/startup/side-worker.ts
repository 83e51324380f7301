/** The thread that `side-thread.ts` starts: a side server with the flags of its apiserver. */
import { type SideRequest, type SideResponse, startSideServer } from '../index.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { serveTasks, workerDataOf } from '../../lib/platform/node/worker-thread.ts'
import { type ApiserverFlags, apiserverConfigOf } from '../main.ts'

const flags = workerDataOf<ApiserverFlags>()
const platform = createNodePlatform({ component: flags.name ?? 'apiserver', logLevel: flags.logLevel })
const server = startSideServer(platform, apiserverConfigOf(platform, flags))
serveTasks<SideRequest, SideResponse | undefined>((request, signal) => server.serve(request, signal))
