/** The real components on a simulated machine. Each gets its command line from the real supervisor. */
import * as apiserver from '../../../../apiserver/main.ts'
import * as front from '../../../../cluster/network/load-balancer/main.ts'
import * as controllers from '../../../../controllers/main.ts'
import * as kubelet from '../../../../kubelet/main.ts'
import * as proxy from '../../../../addons/proxy/main.ts'
import * as scheduler from '../../../../scheduler/main.ts'
import { openStore } from '../../../../apiserver/startup/store-connection.ts'
import type { ChangeObserver } from '../../../../cluster/library/simulated/changes.ts'
import { runMember, type Starters } from './host/components.ts'
import type { SimKernel } from './kernel.ts'

/** Flags with which the Raft log reaches its full size within a run. */
const shortLog = ['--snapshot-count=400', '--snapshot-catchup-entries=200']

export function realComponents(kernel: SimKernel, quotaBytes: number, changes: ChangeObserver): Starters {
  return {
    store: (platform, argv, process) =>
      runMember(platform, [...argv, ...shortLog, `--quota-backend-bytes=${quotaBytes}`], process),
    apiserver: (platform, argv) =>
      apiserver.run(platform, argv, { openStore: (...args) => changes.observe(openStore(...args)) }),
    'controller-manager': controllers.run,
    scheduler: scheduler.run,
    kubelet: (platform, argv, process) => kubelet.run(platform, argv, kernel.linuxFor(process)),
    proxy: proxy.run,
    front: front.run,
  }
}
