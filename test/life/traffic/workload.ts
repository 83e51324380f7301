/**
 * The objects of a run. Pure.
 *
 *     server   a Deployment behind every Service
 *     agent    a DaemonSet of clients, which also serve a hostPort
 *     ingress  a Deployment of one pod with a hostPort
 *     visitor  short-lived pods, whose first act is a request to an agent
 */
import type { ClusterNetwork } from '../../../cluster/definition/cluster-file.ts'
import { propagationMs } from './model.ts'
import type { PolicyShape, ServiceVariant } from './scenario.ts'

/** Every pod listens on all three. */
export const podPorts = { open: 7000, refusedByIngress: 7001, refusedByEgress: 7002 } as const
export const workloadHostPorts: Readonly<Record<string, number>> & { readonly agent: number } = {
  agent: 7100,
  ingress: 7101,
}
export const replicas = 3
export const probedProtocols = ['TCP', 'UDP'] as const
const image = 'skedia.local/web:1'

interface Surroundings {
  /** The host's directory with the agent and its records. */
  readonly shared: string
  readonly dns: string
}

export function applicationOf(shapes: readonly ServiceVariant[], surroundings: Surroundings): object[] {
  const workload = (kind: string, app: string, spec: object) => ({
    apiVersion: 'apps/v1',
    kind,
    metadata: { name: app },
    spec: { selector: { matchLabels: { member: app } }, template: templateOf(app, surroundings), ...spec },
  })
  const service = (name: string, port: number, spec: object) => ({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name },
    spec: {
      selector: { member: 'server' },
      ipFamilyPolicy: 'RequireDualStack',
      ports: probedProtocols.map((protocol) => {
        return { name: protocol.toLowerCase(), protocol, port, targetPort: podPorts.open }
      }),
      ...spec,
    },
  })
  const strategy = { rollingUpdate: { maxSurge: '100%', maxUnavailable: 0 } }
  return [
    workload('Deployment', 'server', { replicas, strategy }),
    workload('Deployment', 'ingress', { strategy }),
    workload('DaemonSet', 'agent', {}),
    {
      apiVersion: 'policy/v1',
      kind: 'PodDisruptionBudget',
      metadata: { name: 'server' },
      spec: { minAvailable: 1, selector: { matchLabels: { member: 'server' } } },
    },
    service('headless', podPorts.open, { clusterIP: 'None' }),
    ...shapes.map(({ external, internal, hasAffinity }, index) =>
      service(`service-${index}`, 7200 + index, {
        type: 'LoadBalancer',
        externalTrafficPolicy: external,
        internalTrafficPolicy: internal,
        sessionAffinity: hasAffinity ? 'ClientIP' : 'None',
      }),
    ),
  ]
}

export function policiesOf(shape: PolicyShape, { nodeCidr, ipv6 }: ClusterNetwork): object[] {
  const { open, refusedByIngress } = podPorts
  const ports = probedProtocols.map((protocol) => ({
    protocol,
    ...{
      number: { port: open },
      name: { port: protocol.toLowerCase() },
      range: { port: open - 10, endPort: open },
    }[shape.ports],
  }))
  const nodes = [nodeCidr, `${ipv6?.bridgeAddress.replace(/\w+$/, '')}/64`].map((cidr) => ({
    ipBlock: { cidr },
  }))
  const from = {
    all: [],
    pods: [...nodes, { podSelector: { matchLabels: { app: 'agent' } } }],
    namespace: [...nodes, { namespaceSelector: {} }],
  }[shape.peers]
  const others = probedProtocols.flatMap((protocol) =>
    [53, refusedByIngress].map((port) => ({ protocol, port })),
  )
  return [
    networkPolicyOf('server', { policyTypes: ['Ingress', 'Egress'], ingress: [{ from, ports }] }),
    networkPolicyOf('agent', { policyTypes: ['Egress'], egress: [{ ports: [...ports, ...others] }] }),
    networkPolicyOf('visitor'),
  ]
}

/** By default it denies all egress. */
export function networkPolicyOf(app: string, spec: object = { policyTypes: ['Egress'] }): object {
  return {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: app },
    spec: { podSelector: { matchLabels: { app } }, ...spec },
  }
}

/** Sends `<word> <node> <name>` to the address `to`, until it is killed. It also serves HTTP on port 80. */
export function visitorOf(visit: Record<'name' | 'app' | 'node' | 'word' | 'to', string>) {
  const { name, app, node, word, to } = visit
  const send = `echo ${word} ${node} ${name} | nc -w 1 ${to} ${podPorts.refusedByEgress}`
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, labels: { app } },
    spec: {
      nodeName: node,
      automountServiceAccountToken: false,
      terminationGracePeriodSeconds: 2,
      containers: [
        { name: 'main', image, command: ['sh', '-c', `httpd; while :; do ${send}; sleep .5; done`] },
      ],
    },
  }
}

function templateOf(app: string, { shared, dns }: Surroundings): object {
  const fields = { NAME: 'metadata.name', NODE: 'spec.nodeName', ADDRESSES: 'status.podIPs' }
  // A server keeps running until its endpoint has been removed, as it would with a preStop pause.
  const drainMs = propagationMs + (app === 'agent' ? 0 : 1_000)
  const values = { APP: app, DNS: dns, PORTS: Object.values(podPorts).join(), DRAIN_MS: `${drainMs}` }
  const container = {
    name: 'main',
    image,
    command: ['/shared/agent', '/shared', '$(NAME)'],
    env: [
      ...Object.entries(fields).map(([name, fieldPath]) => ({
        name,
        valueFrom: { fieldRef: { fieldPath } },
      })),
      ...Object.entries(values).map(([name, value]) => ({ name, value })),
    ],
    ports: probedProtocols.map((protocol) => ({
      ...{ name: protocol.toLowerCase(), protocol, containerPort: podPorts.open },
      hostPort: workloadHostPorts[app],
    })),
    // A BestEffort pod would wait for seconds while other pods of its node start.
    resources: { requests: { cpu: app === 'server' ? '300m' : '100m' } },
    readinessProbe: { tcpSocket: { port: podPorts.open }, periodSeconds: 1, timeoutSeconds: 5 },
    volumeMounts: [{ name: 'shared', mountPath: '/shared' }],
  }
  const volumes = [{ name: 'shared', hostPath: { path: shared } }]
  return {
    metadata: { labels: { app, member: app } },
    spec: { automountServiceAccountToken: false, containers: [container], volumes },
  }
}
