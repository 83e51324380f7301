/**
 * The objects of the table. Pure.
 *
 *     n1  client, and node-client on the node's network
 *     n2  spare, which shares the Service `both` with the target
 *     n3  target, which is also a webhook and an extension server, and neighbour
 */
export const workloadPorts = { echoPort: 7000, tlsPort: 8443 } as const
export const nodePort = 30_700
export const serviceAddress = '10.96.0.100'
const nodesOfPods = { client: 'n1', 'node-client': 'n1', spare: 'n2', target: 'n3', neighbour: 'n3' } as const

/** The pods run the host's Node at `nodePath`, with the host's libraries. */
export function workloadOf(shared: string, nodePath: string, certificate: string): readonly object[] {
  const mounts = Object.entries({ shared, node: nodePath, lib: '/lib', lib64: '/lib64', usr: '/usr' })
  const podOf = ([name, nodeName]: readonly [string, string]) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, labels: { name, serves: `${name === 'target' || name === 'spare'}` } },
    spec: {
      nodeName,
      hostNetwork: name === 'node-client',
      containers: [
        {
          name,
          image: 'skedia.local/web:1',
          command: ['/node', '/shared/agent.mjs', '/shared', name],
          resources: { requests: { cpu: '300m' } },
          volumeMounts: mounts.map(([one]) => ({
            name: one,
            mountPath: `/${one}`,
            readOnly: one !== 'shared',
          })),
        },
      ],
      volumes: mounts.map(([one, path]) => ({ name: one, hostPath: { path } })),
    },
  })
  const echo = ['TCP', 'UDP'].map((protocol) => ({
    name: protocol.toLowerCase(),
    protocol,
    port: workloadPorts.echoPort,
  }))
  return [
    serviceOf('both', { selector: { serves: 'true' }, clusterIP: serviceAddress, ports: echo }),
    serviceOf('published', { type: 'NodePort', ports: echo.map((port) => ({ ...port, nodePort })) }),
    serviceOf('target', { ports: [{ port: 443, targetPort: workloadPorts.tlsPort }] }),
    ...Object.entries(nodesOfPods).map(podOf),
    ...extensionsOf(Buffer.from(certificate).toString('base64')),
  ]
}

/**
 * The table describes the time before the cluster reacts to a fault, so the Service must keep endpoints that
 * are not ready.
 */
function serviceOf(name: string, spec: object): object {
  const defaults = { selector: { name: 'target' }, publishNotReadyAddresses: true }
  return { apiVersion: 'v1', kind: 'Service', metadata: { name }, spec: { ...defaults, ...spec } }
}

function extensionsOf(caBundle: string): readonly object[] {
  const clientConfig = { caBundle, service: { namespace: 'default', name: 'target' } }
  const rules = [{ operations: ['CREATE'], apiGroups: [''], apiVersions: ['v1'], resources: ['secrets'] }]
  return [
    {
      apiVersion: 'admissionregistration.k8s.io/v1',
      kind: 'ValidatingWebhookConfiguration',
      metadata: { name: 'target' },
      webhooks: [
        {
          name: 'target.effects.test',
          admissionReviewVersions: ['v1'],
          sideEffects: 'None',
          rules,
          clientConfig,
        },
      ],
    },
    {
      apiVersion: 'apiregistration.k8s.io/v1',
      kind: 'APIService',
      metadata: { name: 'v1.effects.test' },
      spec: {
        ...clientConfig,
        group: 'effects.test',
        version: 'v1',
        groupPriorityMinimum: 1,
        versionPriority: 1,
      },
    },
  ]
}
