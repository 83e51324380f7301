/** The JSON Schema of the file of `skedia test-app`. `npm run generate:docs` writes it out for editors. */
import { kubernetesVersions, latestVersion } from '../../lib/api/features.ts'
import type { JsonSchema } from './schema-check.ts'

const text: JsonSchema = { type: 'string', pattern: '\\S', title: 'a string that is not empty' }
const duration: JsonSchema = {
  type: 'string',
  pattern: '^(\\d+(\\.\\d+)?(ms|s|m|h))+$',
  title: 'a duration such as 10s',
}
const time: JsonSchema = { anyOf: [duration, { enum: [0] }], title: 'a duration such as 10s' }
const count: JsonSchema = { anyOf: [{ type: 'integer', minimum: 0 }, { enum: ['any'] }] }
const paths: JsonSchema = {
  anyOf: [text, { type: 'array', items: text }],
  title: 'a path, or a list of paths',
}
const strings: JsonSchema = {
  type: 'object',
  additionalProperties: { type: 'string', title: 'a string (put it in quotes)' },
}
const name: JsonSchema = {
  type: 'string',
  pattern: '^[a-z0-9]([-a-z0-9]{0,51}[a-z0-9])?$',
  title: 'a name of lower-case letters, digits and "-"',
}
const url: JsonSchema = {
  type: 'string',
  pattern: '^https?://[^\\s/]',
  title: 'a URL such as http://web:8080',
}

function described(description: string, schema: JsonSchema): JsonSchema {
  return { description, ...schema }
}

function mapping(
  properties: Readonly<Record<string, JsonSchema>>,
  ...required: readonly string[]
): JsonSchema {
  return { type: 'object', properties, additionalProperties: false, ...(required.length > 0 && { required }) }
}

function target(pattern: string, title: string): JsonSchema {
  return { type: 'string', pattern: `^(${pattern})$`, title }
}

const role = 'primary|secondary|any|all'
const pod = target(`${role}|pod/[-.a-z0-9]+`, 'primary, secondary, any, all or pod/NAME')
const podOrNode = target(
  `${role}|(pod|node)/[-.a-z0-9]+`,
  'primary, secondary, any, all, pod/NAME, node/NAME or node/ROLE',
)
const onePodOrNode = target(
  'primary|secondary|any|pod/[-.a-z0-9]+|node/(?!all$)[-.a-z0-9]+',
  'primary, secondary, any, pod/NAME or node/NAME',
)

const content = {
  chart: described('The directory or .tgz of a Helm chart.', text),
  values: described('Files of values for the chart.', paths),
  set: described('Single values by their path, as for helm --set.', { type: 'object' }),
  manifests: described('Files, directories or kustomizations, applied after the chart.', paths),
}

const expect = mapping({
  lostWrites: described('Acknowledged writes that may be lost in a step. Default 0.', count),
  failedRequests: described('Requests that may fail in a step.', count),
  outage: described('The longest time between two successes with a failure in between.', {
    anyOf: [duration, { enum: [0, 'any'] }],
    title: 'a duration such as 10s, or any',
  }),
  stepTime: described('The time after which a step counts as stuck. Default 5m.', duration),
})

/** The keys of which a step has exactly one. */
export const stepActions = {
  delete: described('Deletes a pod gracefully, as kubectl delete does.', pod),
  restart: described(
    'Restarts a workload, as kubectl rollout restart does.',
    target(
      'all|(deployment|statefulset|daemonset)/[-.a-z0-9]+',
      'all, deployment/NAME, statefulset/NAME or daemonset/NAME',
    ),
  ),
  upgrade: described(
    'Runs helm upgrade with further values or another chart, or applies manifests.',
    mapping(content),
  ),
  drain: described("Cordons a pod's node, and evicts the application's pods from it.", onePodOrNode),
  kill: described('Sends SIGKILL to the containers of a pod, and keeps them down.', pod),
  pause: described('Freezes a pod or a node.', podOrNode),
  partition: described(
    'Separates a pod or its node from the other replicas. The clients reach both sides.',
    onePodOrNode,
  ),
  isolate: described('Cuts a pod or a node off from everything, including the clients.', podOrNode),
  'power-off': described("Takes the power from a pod's node.", podOrNode),
  'power-cut': described(
    'Like power-off, and the claims lose what was not synced. It needs root.',
    podOrNode,
  ),
} as const

const podCheck: JsonSchema = {
  anyOf: [text, mapping({ command: text, container: text, label: text })],
  title: 'a shell command, {command, container} or {label}',
}

const http = mapping(
  {
    url,
    keepAlive: described('false opens a connection for each request, and true keeps it. Default: both.', {
      anyOf: [{ type: 'boolean' }, { type: 'array', minItems: 1, items: { type: 'boolean' } }],
    }),
    method: { type: 'string', pattern: '^[A-Z]+$', title: 'a method such as POST' },
    headers: strings,
    body: { type: 'string' },
    status: described('The only status that is a success. Default: any below 400.', {
      type: 'integer',
      minimum: 200,
      maximum: 599,
    }),
  },
  'url',
)

const keyReference = mapping({ name: text, key: text }, 'name', 'key')

const client = mapping({
  http: described('The requests of the built-in HTTP clients.', {
    anyOf: [url, http],
    title: `${url.title}, or a mapping with the key url`,
  }),
  image: described('The image in which write and read run. It needs sh.', text),
  write: described('A shell command that stores $VALUE, and fails unless that was acknowledged.', text),
  read: described('A shell command that prints all stored values, one on each line.', text),
  setup: described('A shell command that runs before the first write, until it succeeds.', text),
  files: described("Files for the commands' working directory.", paths),
  env: described('Environment variables of the commands.', {
    type: 'object',
    additionalProperties: {
      anyOf: [{ type: 'string' }, mapping({ secretKeyRef: keyReference, configMapKeyRef: keyReference })],
      title: 'a string (put it in quotes), or {secretKeyRef: {name, key}}',
    },
  }),
  labels: described("Labels of the clients' pod, for NetworkPolicies.", strings),
  timeout: described('After this time a request has failed. Default 2s.', duration),
})

export const testFileSchema: JsonSchema = mapping(
  {
    $schema: text,
    cluster: mapping({
      nodes: described('Nodes for the application. The clients get one more. Default 3.', {
        type: 'integer',
        minimum: 1,
        maximum: 8,
      }),
      kubernetesVersion: described(`The release that the cluster behaves like. Default ${latestVersion}.`, {
        enum: [...kubernetesVersions, ...kubernetesVersions.map(Number)],
      }),
      images: described(
        'OCI layouts or archives of docker save, loaded before anything is installed.',
        paths,
      ),
      endpointLag: described("How late the proxies follow the application's endpoints. Default 1s.", time),
    }),
    install: mapping({
      ...content,
      release: described("The name of the Helm release. Default: the name of the chart's directory.", name),
      namespace: described('Default: default.', name),
      timeout: described('The limit for the installation. Default 3m.', duration),
    }),
    pods: described('A label selector for the pods under test. Default: all pods of the namespace.', text),
    primary: described('Passes in exactly one pod.', podCheck),
    settled: described('Passes in every pod once the application is ready for the next step.', podCheck),
    client,
    steps: described('Default: a deletion, a restart and a drain.', {
      type: 'array',
      minItems: 1,
      items: mapping({
        ...stepActions,
        for: described('How long the fault lasts. Default 15s.', duration),
        expect,
      }),
    }),
    repeat: described('How often to run the steps. Default 1.', {
      type: 'integer',
      minimum: 1,
      maximum: 100,
    }),
    gap: described('The time without any disruption before each step.', time),
    expect: described('The limits of every step that does not set its own.', expect),
  },
  'install',
  'client',
)

export function testFileSchemaText(): string {
  const head = {
    $schema: 'http://json-schema.org/draft-07/schema#',
    description: 'The file of skedia test-app.',
  }
  return `${JSON.stringify({ ...head, ...testFileSchema }, undefined, 2)}\n`
}
