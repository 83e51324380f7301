/**
 * Connects the dashboard to a supervised cluster. The supervisor loads this file when a viewer first
 * connects.
 */
import { createApiClient } from '../../lib/client/index.ts'
import { createDashboard, type Dashboard, type DashboardSource } from '../dashboard/index.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { createEtcdClient, type StoreClient } from '../../store/client/index.ts'
import {
  clusterPaths,
  portOf,
  processesOfKind,
  processNamed,
  type ProcessSpec,
} from '../definition/cluster-file.ts'
import { openEtcdEngine } from '../state/store/etcd-engine.ts'
import { openStoreOf } from '../state/store/open-store.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { renewingIdentity } from '../state/pki/identities.ts'
import { memberAddressesOf } from '../state/store/store-members.ts'
import { runFaultCommand } from '../supervisor/fault-commands.ts'
import { lastLines, renderLogLine } from '../supervisor/log-files.ts'
import type { Supervisor } from '../supervisor/supervisor.ts'
import { version } from '../version.ts'
import { ClusterObserver, type ObserverClients } from './cluster-observer.ts'
import { executeCommand } from './commands.ts'
import type { ConsistencyCheckClass } from './consistency-check.ts'
import { ElectionRecords } from './election-records.ts'

const logLinesMax = 200

/** `root` is the package directory, which contains the built page. */
export function clusterDashboard(
  platform: Platform,
  running: FoundCluster & { readonly supervisor: Supervisor },
  root: string,
  Check: ConsistencyCheckClass,
): Dashboard {
  const { cluster, dir, supervisor } = running
  // An external etcd may be shared, so it gets test traffic only on request.
  let isTrafficOn = cluster.etcd === undefined
  const records = new ElectionRecords(platform.files, dir, supervisor)
  const subject: DashboardSource = {
    trace: () => records.read().trace,
    observe: (publish) => {
      publish({
        type: 'hello',
        v: 1,
        cluster: cluster.name,
        version,
        store: cluster.etcd ? 'etcd' : 'skedia',
        runtime: cluster.runtime.kind,
      })
      const clients = openClients(platform, running)
      const observer = new ClusterObserver({
        platform,
        observed: supervisor,
        clients,
        records,
        check: new Check(platform, clients),
        isTrafficOn: () => isTrafficOn,
        publish,
      })
      observer.start()
      return observer
    },
    executeCommand: async (command) => {
      if ('target' in command || 'links' in command || command.action === 'heal-all')
        await executeCommand(
          supervisor.faults,
          (action, target) => runFaultCommand(supervisor, action, target),
          command,
        )
      else isTrafficOn = command.action === 'traffic-on'
    },
    logOf: (name) => {
      const path = `${clusterPaths(dir).logs}/${processNamed(supervisor.cluster, name).name}.log`
      return lastLines(platform.files, path, logLinesMax).map(renderLogLine).join('\n')
    },
  }
  return createDashboard(platform, subject, `${root}/dist/bundle/dashboard`)
}

function openClients(platform: Platform, found: FoundCluster): ObserverClients {
  const tls = renewingIdentity(platform, found.dir, 'admin')
  const apiservers = processesOfKind(found.cluster, 'apiserver')
  const clientOf = (specs: readonly ProcessSpec[]) => {
    const servers = specs.map((spec) => `https://${spec.host}:${portOf(spec, 'secure')}`)
    return createApiClient(platform, { servers, tls, userAgent: 'skedia-dashboard' })
  }
  return {
    store: openStoreOf(platform, found),
    members: memberClients(platform, found),
    api: clientOf(apiservers),
    apiservers: new Map(apiservers.map((spec) => [spec.name, clientOf([spec])])),
  }
}

/** The clients of single members use etcd's protocol, because the native client would follow the leader. */
function memberClients(platform: Platform, { cluster, dir }: FoundCluster): ReadonlyMap<string, StoreClient> {
  const { etcd } = cluster
  if (etcd)
    return new Map(etcd.servers.map((url) => [url, openEtcdEngine(platform, { ...etcd, servers: [url] })]))
  const tls = renewingIdentity(platform, dir, 'admin-store', 'store-ca')
  return new Map(
    memberAddressesOf(cluster).map(({ name, client }) => [
      name,
      createEtcdClient(platform, { endpoints: [client], tls }),
    ]),
  )
}
