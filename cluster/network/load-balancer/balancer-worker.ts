/** The worker of `balancer-thread.ts`. */
import { silentLog } from '../../../lib/platform/log.ts'
import { silentMetrics } from '../../../lib/platform/metrics.ts'
import { createNodeClock } from '../../../lib/platform/node/clock.ts'
import { createNodeDisk } from '../../../lib/platform/node/disk.ts'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { createNodeNetwork } from '../../../lib/platform/node/network/index.ts'
import { findProcess } from '../../../lib/platform/node/process-table.ts'
import { serveTasks, workerDataOf } from '../../../lib/platform/node/worker-thread.ts'
import { version } from '../../../lib/platform/version.ts'
import { createBalancerService } from './balancer-service.ts'

if (workerDataOf<string>() !== version) throw new Error(`release ${version} has been installed meanwhile`)

// Only these parts of the platform are loaded, to save memory and start time.
serveTasks(
  createBalancerService({
    clock: createNodeClock(),
    disk: createNodeDisk(),
    files: createNodeFiles(),
    network: createNodeNetwork((error) => {
      throw error
    }),
    processes: { find: findProcess },
    log: silentLog,
    metrics: silentMetrics,
  }),
)
