- name: validating-webhook
  updates: false
  object:
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingWebhookConfiguration
    webhooks:
    - name: a.b.example
      clientConfig: {service: {name: a, namespace: a, path: /a, port: 1}}
      rules: [{operations: [CREATE], apiGroups: [a.example], apiVersions: ['*'], resources: [things], scope: Namespaced}]
      failurePolicy: Fail
      matchPolicy: Exact
      sideEffects: NoneOnDryRun
      timeoutSeconds: 1
      admissionReviewVersions: [v1]
      namespaceSelector: {matchLabels: {app: web}}
      objectSelector: {matchLabels: {app: web}}
      matchConditions: [{name: a, expression: 'true'}]
  also:
    webhooks.0.rules.0.resources: [['*', a], ['*/*', a], [a/*, a/b], ['*/b', a/b]]
- name: mutating-webhook
  object:
    apiVersion: admissionregistration.k8s.io/v1
    kind: MutatingWebhookConfiguration
    webhooks: [{name: a.b.example, clientConfig: {url: 'https://127.0.0.1:11999/a'}, sideEffects: NoneOnDryRun, admissionReviewVersions: [v1], reinvocationPolicy: IfNeeded}]
  also:
    webhooks.0.clientConfig.url: ['http://127.0.0.1:11999', 'https://a@127.0.0.1:11999', 'https://127.0.0.1:11999?a=b', 'https://127.0.0.1:11999#a']
- name: validating-policy
  updates: false
  object:
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    spec:
      paramKind: {apiVersion: v1, kind: ConfigMap}
      matchConstraints: {matchPolicy: Exact, resourceRules: [{operations: [CREATE], apiGroups: [a.example], apiVersions: ['*'], resources: [things], scope: Namespaced}]}
      failurePolicy: Fail
      matchConditions: [{name: a, expression: 'true'}]
      variables: [{name: a, expression: '1'}]
      validations: [{expression: 'true', message: a, messageExpression: "'a'", reason: Invalid}]
      auditAnnotations: [{key: a, valueExpression: "'a'"}]
  also:
    spec.matchConstraints.resourceRules.0.resourceNames: [[a, a], [a/b]]
    spec.validations.0.expression: ['1']
- name: validating-binding
  object:
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicyBinding
    spec: {policyName: a, paramRef: {name: a, namespace: a, parameterNotFoundAction: Deny}, matchResources: {objectSelector: {matchLabels: {app: web}}}, validationActions: [Deny]}
  also:
    spec.validationActions: [[Deny, Warn]]
    spec.paramRef.selector: [{}]
- name: mutating-policy
  updates: false
  object:
    apiVersion: admissionregistration.k8s.io/v1alpha1
    kind: MutatingAdmissionPolicy
    spec:
      paramKind: {apiVersion: v1, kind: ConfigMap}
      matchConstraints: {matchPolicy: Exact, resourceRules: [{operations: [CREATE], apiGroups: [a.example], apiVersions: ['*'], resources: [things], scope: Namespaced}]}
      failurePolicy: Fail
      matchConditions: [{name: a, expression: 'true'}]
      variables: [{name: a, expression: '1'}]
      reinvocationPolicy: IfNeeded
      mutations:
      - {patchType: ApplyConfiguration, applyConfiguration: {expression: 'Object{spec: Object.spec{a: 1}}'}}
      - {patchType: JSONPatch, jsonPatch: {expression: '[JSONPatch{op: "add", path: "/a", value: 1}]'}}
  also:
    spec.matchConstraints.resourceRules.0.operations.0: [DELETE, '*']
    spec.mutations.0.patchType: [JSONPatch]
    spec.mutations.0.applyConfiguration.expression: ['1', 'Other{}']
    spec.mutations.1.jsonPatch.expression: ['Object{}', '[JSONPatch{a: 1}]', '[JSONPatch{op: 1}]']
- name: mutating-binding
  object:
    apiVersion: admissionregistration.k8s.io/v1alpha1
    kind: MutatingAdmissionPolicyBinding
    spec: {policyName: a, paramRef: {name: a, namespace: a, parameterNotFoundAction: Deny}, matchResources: {objectSelector: {matchLabels: {app: web}}}}
- name: api-service
  updates: false
  object:
    apiVersion: apiregistration.k8s.io/v1
    kind: APIService
    metadata: {name: v1.b.example}
    spec: {group: b.example, version: v1, groupPriorityMinimum: 1, versionPriority: 1, insecureSkipTLSVerify: true, service: {name: a, namespace: a, port: 1}}
  also:
    spec.caBundle: [YQ==]
- name: definition
  updates: false
  object:
    apiVersion: apiextensions.k8s.io/v1
    kind: CustomResourceDefinition
    metadata: {name: things.c.example}
    spec:
      group: c.example
      scope: Namespaced
      names: {plural: things, singular: thing, kind: Thing, listKind: Things, shortNames: [th], categories: [all]}
      conversion: {strategy: Webhook, webhook: {conversionReviewVersions: [v1], clientConfig: {service: {name: a, namespace: a, path: /a, port: 1}}}}
      versions:
      - name: v1
        served: true
        storage: true
        deprecated: true
        deprecationWarning: old
        subresources: {scale: {specReplicasPath: .spec.a, statusReplicasPath: .status.a, labelSelectorPath: .status.b}}
        additionalPrinterColumns: [{name: A, type: string, format: date, priority: 1, jsonPath: .a}]
        selectableFields: [{jsonPath: .a}]
        schema:
          openAPIV3Schema:
            type: object
            x-kubernetes-validations: [{rule: has(self.a), message: a, reason: FieldValueInvalid, fieldPath: .a}]
            properties:
              a: {type: string, default: a, maxLength: 5, pattern: ^a}
              b: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [k], items: {type: object, required: [k], properties: {k: {type: string}}}}
              c: {type: object, x-kubernetes-map-type: atomic, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
  also:
    spec.preserveUnknownFields: [true]
