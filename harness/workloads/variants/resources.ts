/** The variants of Services, volumes and quotas. */
import { otherThan } from './pods.ts'
import type { VariantTable } from './variant.ts'

export const serviceVariants: VariantTable = {
  create: [
    {
      headless: { 'spec.clusterIP': 'None', 'spec.selector.app': 'a' },
      'publish-unready': { 'spec.publishNotReadyAddresses': true },
      'same-node': { 'spec.trafficDistribution': 'PreferSameNode' },
      'two-ports': {
        'spec.ports': [
          { name: 'web', port: 80, targetPort: 8080, appProtocol: 'http' },
          { name: 'dns', port: 53, protocol: 'UDP' },
        ],
      },
    },
  ],
}

export const volumeVariants: VariantTable = {
  'create-volumes': [
    {
      versatile: { 'spec.accessModes': ['ReadWriteOnce', 'ReadWriteMany'], 'labels.tier': 'fast' },
      'with-attributes': { 'spec.volumeAttributesClassName': 'other' },
      block: { 'spec.volumeMode': 'Block' },
      'not-on-n1': {
        'spec.nodeAffinity.required.nodeSelectorTerms': [otherThan('n1')],
        'labels.tier': 'fast',
      },
    },
  ],
  'create-claims': [
    {
      shared: { 'spec.accessModes': ['ReadWriteMany'] },
      fast: { 'spec.selector.matchLabels.tier': 'fast' },
      'not-fast': { 'spec.selector.matchExpressions': [{ key: 'tier', operator: 'DoesNotExist' }] },
    },
  ],
}

/** No pod of the workload is in these scopes. */
export const quotaVariants: VariantTable = {
  'toggle-quota': [
    {
      // Without this variant, most quotas would be scoped, and few would limit Secrets.
      'one-secret': { 'spec.hard.secrets': '1' },
      scoped: {
        'spec.hard': { pods: '1' },
        'spec.scopes': ['BestEffort'],
        'spec.scopeSelector.matchExpressions': [
          { scopeName: 'PriorityClass', operator: 'In', values: ['high'] },
        ],
      },
    },
  ],
}
