/** The manifests that the playground offers. Used in Node and in the page. */
import type { TimedAction } from './script.ts'

export function deploymentManifest(name: string, replicas: number): string {
  return `apiVersion: apps/v1
kind: Deployment
metadata:
  name: ${name}
spec:
  replicas: ${replicas}
  selector:
    matchLabels: { app: ${name} }
  template:
    metadata:
      labels: { app: ${name} }
    spec:
      containers:
        - { name: ${name}, image: nginx }
`
}

/** A new cluster gets a Deployment, so that a fault has something to harm. */
export function openingActions(machines: number): readonly TimedAction[] {
  return [{ atUs: 400_000, type: 'apply', yaml: deploymentManifest('web', machines) }]
}

export const sampleManifests: Readonly<Record<string, string>> = {
  Deployment: deploymentManifest('shop', 4),
  DaemonSet: `apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: agent
spec:
  selector:
    matchLabels: { app: agent }
  template:
    metadata:
      labels: { app: agent }
    spec:
      containers:
        - { name: agent, image: busybox }
`,
  'A pod that fits no node': `apiVersion: v1
kind: Pod
metadata:
  name: greedy
spec:
  containers:
    - name: greedy
      image: busybox
      resources:
        requests: { cpu: 64 }
`,
  'An invalid Deployment': deploymentManifest('typo', -1),
}
