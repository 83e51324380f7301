/** Pods that use the endpoints of the `kubernetes` Service directly, as Patroni does. They need curl. */
import { existsSync, writeFileSync } from 'node:fs'
import type { Endpoints } from '../../lib/api/types.ts'
import { type E2eCluster, parseJsonOutput } from './cluster.ts'
import { E2eUser } from './user.ts'

const caFile = '/var/run/secrets/kubernetes.io/serviceaccount/ca.crt'

export async function apiSubsets(cluster: E2eCluster): Promise<NonNullable<Endpoints['subsets']>> {
  const text = await new E2eUser(cluster).kubectl('get', 'endpoints', 'kubernetes', '-o', 'json')
  return parseJsonOutput<Endpoints>(text).subsets ?? []
}

/** Starts a pod whose NetworkPolicy allows only these hosts and ports. */
export async function startEndpointsClient(
  cluster: E2eCluster,
  name: string,
  hosts: readonly string[],
  ports: readonly number[],
): Promise<void> {
  // The sample image has no TLS client, so the pod borrows the host's.
  const borrowed = ['usr', 'lib', 'lib64'].filter((one) => existsSync(`/${one}`))
  const volumes = borrowed.map((one) => ({ name: one, hostPath: { path: `/${one}` } }))
  const volumeMounts = borrowed.map((one) => ({ name: one, mountPath: `/${one}`, readOnly: true }))
  const containers = [
    { name, image: 'skedia.local/web:1', command: ['/bin/sh', '-c', 'sleep 3600'], volumeMounts },
  ]
  const metadata = { name, labels: { name } }
  const to = hosts.map((host) => ({ ipBlock: { cidr: `${host}/32` } }))
  const policy = {
    podSelector: { matchLabels: { name } },
    egress: [{ to, ports: ports.map((port) => ({ port })) }],
  }
  const items = [
    { apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy', metadata, spec: policy },
    {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata,
      spec: { terminationGracePeriodSeconds: 1, volumes, containers },
    },
  ]
  const user = new E2eUser(cluster)
  const path = `${cluster.dir}/${name}.json`
  writeFileSync(path, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  await user.kubectl('apply', '-f', path)
  await user.kubectl('wait', '--for=condition=Ready', `pod/${name}`, '--timeout=100s')
  await cluster.waitFor(`the isolation of ${name}`, 60_000, async () => {
    const address = await user.kubectl('get', 'pod', name, '-o', 'jsonpath={.status.hostIP}')
    const probe = [
      'exec',
      name,
      '--',
      '/usr/bin/curl',
      '-s',
      '--connect-timeout',
      '1',
      `http://${address}:10256`,
    ]
    const timedOut = 28
    return (await cluster.run('kubectl', probe)).code === timedOut
  })
}

/** Those of `endpoints`, as `host:port`, at which the pod finds an apiserver with a valid certificate. */
export async function reachableFrom(
  cluster: E2eCluster,
  pod: string,
  endpoints: readonly string[],
): Promise<readonly string[]> {
  const script = `for at in "$@"; do /usr/bin/curl -s -m 10 -o /dev/null --cacert ${caFile} https://$at/livez && echo $at; done; true`
  const output = await new E2eUser(cluster).kubectl(
    'exec',
    pod,
    '--',
    '/bin/sh',
    '-c',
    script,
    'sh',
    ...endpoints,
  )
  return output.match(/\S+/g) ?? []
}
