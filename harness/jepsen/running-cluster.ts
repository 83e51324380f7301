/** The store of a cluster that `skedia up` runs. Its supervisor injects the faults. */
import { CliError } from '../../cluster/messages/cli-error.ts'
import { clusterPaths, portOf, processesOfKind } from '../../cluster/definition/cluster-file.ts'
import { nameFlag } from '../../cluster/messages/hints.ts'
import type { FoundCluster } from '../../cluster/directory/location.ts'
import { clusterIdentity } from '../../cluster/pki/identities.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import type { Platform } from '../../platform/platform.ts'
import { createEtcdClient, createStoreClient } from '../../store/client/index.ts'
import type { Subject } from './subject.ts'
import { impairThrough } from '../../faults/impairments/impairment-board.ts'

/** @throws CliError if the cluster is not running, or a member is already killed, paused or isolated */
export async function openRunningCluster(platform: Platform, found: FoundCluster): Promise<Subject> {
  const { cluster, dir } = found
  const specs = processesOfKind(cluster, 'store')
  const control = requireControl(platform, found)
  const before = (await control.status()).members
  const broken = before.filter(({ role, cut }) => cut || role === 'down' || role === 'paused')
  if (broken.length > 0) {
    control.close()
    throw new CliError({
      code: 'E_NOT_READY',
      message: 'a check needs all members',
      found: broken.map(({ name, role, cut }) => `${name} is ${cut ? 'cut off' : role}`).join(', '),
      fixes: broken.map(({ name, cut }) => ({
        command: `skedia ${cut ? 'heal' : 'start'} ${name}${nameFlag(found)}`,
      })),
    })
  }
  const tls = clusterIdentity(platform.files, dir, 'admin-store', 'store-ca')
  return {
    title: `cluster ${cluster.name}, members ${specs.map(({ name }) => name).join(' ')}`,
    members: specs.map(({ name }) => name),
    isShared: true,
    isCompacted: false,
    connect: (member) => {
      const endpoints = specs
        .filter(({ name }) => name === (member ?? name))
        .map((spec) => ({ host: spec.host, port: portOf(spec, 'client') }))
      return (member === undefined ? createStoreClient : createEtcdClient)(platform, { endpoints, tls })
    },
    act: (action, member) => control.act(action, member),
    impair: (impairment) => impairThrough(control, impairment),
    crashes: async () => {
      const after = control.isAlive() ? (await control.status()).members : []
      return after
        .filter(({ restarts }, index) => restarts !== before[index]?.restarts)
        .map(({ name }) => `${name} exited unexpectedly`)
    },
    logFileOf: (member) => `${clusterPaths(dir).logs}/${member}.log`,
    close: async () => control.close(),
  }
}
