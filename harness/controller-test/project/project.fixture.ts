/** The manifests and steps for `operator.fixture.ts`, laid out as kubebuilder does. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'

export const boatDefinition = {
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: 'boats.example.com' },
  spec: {
    group: 'example.com',
    scope: 'Namespaced',
    names: { kind: 'Boat', plural: 'boats' },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        subresources: { status: {} },
        schema: {
          openAPIV3Schema: {
            type: 'object',
            properties: {
              spec: {
                type: 'object',
                properties: {
                  colour: { type: 'string', enum: ['red', 'blue'] },
                  size: { type: 'integer' },
                  hull: {
                    type: 'integer',
                    minimum: 0,
                    'x-kubernetes-validations': [{ rule: 'self == oldSelf' }],
                  },
                },
              },
              status: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true },
            },
          },
        },
      },
    ],
  },
}

export const operatorCommand = [
  process.execPath,
  fileURLToPath(new URL('./operator.fixture.js', import.meta.url)),
]

export function operatorManifests(port: number): string {
  return `${JSON.stringify(boatDefinition)}
---
{ apiVersion: v1, kind: ServiceAccount, metadata: { name: manager, namespace: boats } }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: manager }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin }
subjects: [{ kind: ServiceAccount, name: manager, namespace: boats }]
---
{ apiVersion: v1, kind: ConfigMap, metadata: { name: settings, namespace: boats }, data: { setting: calm } }
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: { name: serving, namespace: boats }
spec: { secretName: serving, dnsNames: [webhook.boats.svc] }
---
apiVersion: v1
kind: Service
metadata: { name: webhook, namespace: boats }
spec: { selector: { app: manager }, ports: [{ port: 443, targetPort: webhook }] }
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: { name: boats }
webhooks:
  - name: boats.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: { service: { name: webhook, namespace: boats } }
    rules: [{ apiGroups: [example.com], apiVersions: [v1], operations: [CREATE], resources: [boats] }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: manager, namespace: boats }
spec:
  replicas: 2
  selector: { matchLabels: { app: manager } }
  template:
    metadata: { labels: { app: manager } }
    spec:
      serviceAccountName: manager
      volumes:
        - { name: settings, configMap: { name: settings } }
        - { name: serving, secret: { secretName: serving } }
      containers:
        - name: manager
          image: manager
          command: [/manager]
          args: [--leader-elect, --config=/boats.conf, --port, '${port}']
          ports: [{ name: webhook, containerPort: ${port} }]
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
          volumeMounts:
            - { name: settings, mountPath: /boats.conf, subPath: setting }
            - { name: serving, mountPath: /tmp/k8s-webhook-server/serving-certs }
`
}

/** The second file states what the operator must have learned. */
export function operatorSteps(data: Readonly<Record<string, string>> = {}): Record<string, string> {
  const learned = { colour: 'red', setting: 'calm', owner: 'ReplicaSet', ...data }
  return {
    '1-create.yaml': '{ apiVersion: example.com/v1, kind: Boat, metadata: { name: ida }, spec: {} }',
    '2-learned.wait.json': JSON.stringify({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: 'ida' },
      data: learned,
    }),
  }
}

export async function runTestController(
  cwd: string,
  args: readonly string[],
  env?: NodeJS.ProcessEnv,
): Promise<{ status: unknown; output: string }> {
  const child = spawn(process.execPath, [resolve('bin/skedia.js'), 'test-controller', ...args], { cwd, env })
  const [stdout, stderr, [status]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'exit'),
  ])
  return { status, output: stdout + stderr }
}
