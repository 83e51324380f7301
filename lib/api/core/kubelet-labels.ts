/** The labels that a kubelet may put on its own Node. */

/** Well-known labels that describe the machine and that a kubelet may set. */
const machineLabels = new Set([
  'beta.kubernetes.io/arch',
  'beta.kubernetes.io/instance-type',
  'beta.kubernetes.io/os',
  'failure-domain.beta.kubernetes.io/region',
  'failure-domain.beta.kubernetes.io/zone',
  'kubernetes.io/arch',
  'kubernetes.io/hostname',
  'kubernetes.io/os',
  'node.kubernetes.io/instance-type',
  'topology.kubernetes.io/region',
  'topology.kubernetes.io/zone',
])

/** A kubelet may set any label outside the Kubernetes prefixes, and allowlisted labels within them. */
export function isKubeletLabel(label: string): boolean {
  const slash = label.indexOf('/')
  const domain = slash < 0 ? '' : label.slice(0, slash)
  const isBelow = (parent: string) => domain === parent || domain.endsWith(`.${parent}`)
  if (isBelow('node-restriction.kubernetes.io')) return false
  if (!isBelow('kubernetes.io') && !isBelow('k8s.io')) return true
  return machineLabels.has(label) || isBelow('kubelet.kubernetes.io') || isBelow('node.kubernetes.io')
}
