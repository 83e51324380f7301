/**
 * `npm run bench -- scheduler`: prints two tables, one row at a time. See docs/reference/performance.md.
 */
import { requirePrograms } from '../../../harness/real/children.ts'
import { printHeading, printRow } from '../driver.ts'
import { benchBindings, type BindingOptions } from './bindings.ts'
import { decisionMicroseconds } from './decisions.ts'
import { schedulingWorkloads } from './workloads.ts'

export const schedulerBenchParts = ['decisions', 'bindings'] as const

export interface SchedulerBenchOptions extends BindingOptions {
  readonly only: readonly (typeof schedulerBenchParts)[number][]
}

/** Runs the parts that `only` names. */
export async function benchScheduler(options: SchedulerBenchOptions): Promise<void> {
  if (options.kubeScheduler) requirePrograms(options.kubeScheduler)
  const { nodes, pods, only } = options
  if (only.includes('decisions')) {
    printHeading(['CPU ms per pod', ...nodes.map((count) => `${count} nodes`)])
    for (const workload of schedulingWorkloads) {
      await decisionMicroseconds(workload, { nodes: 100, pods }) // lets V8 compile the plugins
      const costs: number[] = []
      for (const count of nodes) costs.push(await decisionMicroseconds(workload, { nodes: count, pods }))
      printRow([workload.name, ...costs.map((cost) => (cost / 1000).toFixed(2))])
    }
    console.log()
  }
  if (only.includes('bindings')) await benchBindings(options)
}
