/**
 * `npm run bench -- scheduler`: prints two tables, one row at a time. See docs/performance.md.
 */
import { type BindingOptions, measureBindings } from './bindings.ts'
import { decisionMicroseconds } from './decisions.ts'
import { workloads } from './workloads.ts'

export const schedulerBenchParts = ['decisions', 'bindings'] as const

export interface SchedulerBenchOptions extends BindingOptions {
  readonly only: readonly (typeof schedulerBenchParts)[number][]
}

/** Runs the parts that `only` names. */
export async function benchScheduler(options: SchedulerBenchOptions): Promise<void> {
  const { nodes, pods, only } = options
  if (only.includes('decisions')) {
    printHeading(['CPU ms per pod', ...nodes.map((count) => `${count} nodes`)])
    for (const workload of workloads) {
      await decisionMicroseconds(workload, { nodes: 100, pods }) // lets V8 compile the plugins
      const costs: number[] = []
      for (const count of nodes) costs.push(await decisionMicroseconds(workload, { nodes: count, pods }))
      printRow([workload.name, ...costs.map((cost) => (cost / 1000).toFixed(2))])
    }
  }
  if (only.includes('bindings')) {
    printHeading(['nodes', 'scheduler', 'bindings per second', 'scheduler CPU ms per pod'])
    for await (const row of measureBindings(options))
      printRow([`${row.nodes}`, row.scheduler, row.podsPerSecond.toFixed(0), row.cpuMsPerPod.toFixed(2)])
  }
}

function printHeading(cells: readonly string[]): void {
  console.log()
  printRow(cells)
  printRow(cells.map(() => '---'))
}

function printRow(cells: readonly string[]): void {
  console.log(`| ${cells.join(' | ')} |`)
}
