/** Test fixtures: a CRD modeled on a certificate operator's, and very large CRDs. */

const condition = {
  type: 'object',
  required: ['type', 'status'],
  properties: {
    type: { type: 'string' },
    status: { type: 'string', enum: ['True', 'False', 'Unknown'] },
    lastTransitionTime: { type: 'string', format: 'date-time' },
  },
}

const certificateSpec = {
  type: 'object',
  required: ['issuerRef', 'secretName'],
  'x-kubernetes-validations': [
    { rule: 'self.secretName == oldSelf.secretName', message: 'secretName is immutable' },
    {
      rule: 'has(self.dnsNames) || has(self.commonName)',
      messageExpression: "'certificate for ' + self.secretName + ' has no subject'",
    },
  ],
  properties: {
    secretName: { type: 'string' },
    commonName: { type: 'string', maxLength: 64 },
    duration: { type: 'string', format: 'duration' },
    dnsNames: { type: 'array', 'x-kubernetes-list-type': 'set', items: { type: 'string' } },
    port: { 'x-kubernetes-int-or-string': true },
    issuerRef: {
      type: 'object',
      required: ['name'],
      properties: { name: { type: 'string' }, kind: { type: 'string', default: 'Issuer' } },
    },
  },
}

function definition(plural: string, kind: string, spec: object, version: object = {}) {
  const conditions = {
    type: 'array',
    'x-kubernetes-list-type': 'map',
    'x-kubernetes-list-map-keys': ['type'],
    items: condition,
  }
  const status = { type: 'object', properties: { conditions } }
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.operators.test` },
    spec: {
      group: 'operators.test',
      scope: 'Namespaced',
      names: { plural, kind },
      versions: [
        {
          name: 'v1',
          served: true,
          storage: true,
          subresources: { status: {} },
          schema: { openAPIV3Schema: { type: 'object', properties: { spec, status } } },
          ...version,
        },
      ],
    },
  }
}

export const certificates = definition('certificates', 'Certificate', certificateSpec, {
  selectableFields: [{ jsonPath: '.spec.issuerRef.name' }],
  additionalPrinterColumns: [
    { name: 'Ready', type: 'string', jsonPath: '.status.conditions[?(@.type=="Ready")].status' },
    { name: 'Secret', type: 'string', jsonPath: '.spec.secretName' },
  ],
})

/** Builds a CRD with `count` documented fields of about 130 bytes each. Monitoring operators have 6,000. */
export function largeDefinition(count: number) {
  const description = 'What this field is for, in a sentence as long as generators usually write it.'
  const groups = Array.from({ length: Math.ceil(count / 50) }, (_, group) => {
    const fields = Array.from({ length: 50 }, (_, field) => [
      `field${group}x${field}`,
      { type: 'string', description },
    ])
    return [`group${group}`, { type: 'object', properties: Object.fromEntries(fields) }]
  })
  return definition('monitors', 'Monitor', { type: 'object', properties: Object.fromEntries(groups) })
}
