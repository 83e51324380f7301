/** The checks that the tests of local machines share. */
import { once } from 'node:events'
import { connect } from 'node:net'
import type { Test } from 'tap'
import { processNamed, readClusterFile } from '../../cluster/definition/cluster-file.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import { defined } from '../../lib/platform/assert.ts'
import { type E2eCluster, parseJsonOutput, testTimeoutMs } from './cluster.ts'
import { FailureTrials } from './failures/trials.ts'

/** Waits until `status` says that one machine can be lost, and returns the processes of each. */
export function tolerantLayout(cluster: E2eCluster): Promise<string> {
  return cluster.waitFor('a tolerance of one machine', testTimeoutMs / 3, async () => {
    const status = parseJsonOutput<ClusterStatus>((await cluster.skedia('status', '-o', 'json')).stdout)
    return (
      status.toleratesLosingMachines === 1 &&
      status.machines?.map(({ processes }) => processes?.join(' ')).join(', ')
    )
  })
}

export function controlPlaneLayout(...numbers: readonly number[]): string {
  return numbers.map((number) => 'm# a# c# s# n# p#'.replaceAll('#', `${number}`)).join(', ')
}

/**
 * Checks what `skedia status` promises: writes, watches, scaling and scheduling continue after the loss of
 * any one machine.
 */
export async function loseEachMachine(t: Test, cluster: E2eCluster): Promise<void> {
  const trials = new FailureTrials(cluster)
  const file = defined(readClusterFile(cluster.platform.files, cluster.dir), 'cluster.json')
  const { control, probe } = trials
  try {
    await probe.start()
    const { machines = [] } = await control.status()
    for (const { name } of machines.filter(({ role }) => role === 'control-plane')) {
      await trials.untilWhole()
      t.equal((await control.status()).toleratesLosingMachines, 1)
      const { host, ports } = processNamed(file, name.replace('n', 'a'))
      const socket = connect(Number(ports['secure']), host)
        .on('error', () => {})
        .resume()
      await once(socket, 'connect')
      await control.act('power-off', name)
      await trials.untilWorking()
      t.equal(socket.readyState, 'open', 'the peer of an open connection notices nothing')
      const status = await control.status()
      t.equal(status.toleratesLosingMachines, 0)
      t.equal(
        status.machines?.find((one) => one.name === name)?.state,
        'down',
        `work goes on without ${name}`,
      )
      await control.act('start', name)
      await cluster.waitFor('the connection to end', testTimeoutMs / 3, async () => socket.closed)
    }
    await trials.untilWhole()
    t.equal(probe.lostWrites, 0)
  } finally {
    await trials.close()
  }
}
