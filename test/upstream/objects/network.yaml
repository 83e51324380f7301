- name: service
  object:
    apiVersion: v1
    kind: Service
    spec:
      type: ClusterIP
      selector: {a: b}
      ports: [{name: a, port: 80, targetPort: http, protocol: TCP, appProtocol: http}, {name: other, port: 81, targetPort: 81}]
      externalIPs: [10.0.0.1]
      sessionAffinity: ClientIP
      sessionAffinityConfig: {clientIP: {timeoutSeconds: 1}}
      internalTrafficPolicy: Local
      ipFamilyPolicy: SingleStack
      ipFamilies: [IPv4]
      trafficDistribution: PreferClose
  also:
    spec.clusterIP: [None, a]
    spec.ports.0.nodePort: [30001]
    spec.loadBalancerClass: [a]
    spec.loadBalancerSourceRanges: [[10.0.0.0/8]]
    spec.allocateLoadBalancerNodePorts: [true]
    spec.healthCheckNodePort: [30002]
    spec.externalName: [a]
- name: balancer
  object:
    apiVersion: v1
    kind: Service
    spec: {type: LoadBalancer, ports: [{port: 80}], externalTrafficPolicy: Local, loadBalancerClass: example.com/a, loadBalancerSourceRanges: [10.0.0.0/8], allocateLoadBalancerNodePorts: true}
    status: {loadBalancer: {ingress: [{ip: 10.0.0.1, ipMode: VIP}, {hostname: a.example}]}}
  also:
    spec.clusterIP: [None]
    spec.ports.0.nodePort: [-1]
- name: external-name
  vary: [spec]
  object:
    apiVersion: v1
    kind: Service
    spec: {type: ExternalName, externalName: a.example}
  also:
    spec.ipFamilies: [[IPv4]]
    spec.ipFamilyPolicy: [SingleStack]
    spec.externalIPs: [[10.0.0.1]]
    spec.externalName: [a.example.]
- name: headless
  vary: [spec]
  object:
    apiVersion: v1
    kind: Service
    spec: {clusterIP: None, selector: {a: b}}
- name: endpoints
  updates: false
  object:
    apiVersion: v1
    kind: Endpoints
    subsets:
    - addresses: [{ip: 10.0.0.1, hostname: a, nodeName: n1}]
      notReadyAddresses: [{ip: 10.0.0.2}]
      ports: [{name: a, port: 80, protocol: TCP, appProtocol: http}, {name: b, port: 81}]
- name: slice
  object:
    apiVersion: discovery.k8s.io/v1
    kind: EndpointSlice
    addressType: IPv4
    endpoints: [{addresses: [10.0.0.1], hostname: a, nodeName: n1, zone: a, hints: {forZones: [{name: a}]}}]
    ports: [{name: a, port: 80, protocol: TCP, appProtocol: http}]
  also:
    addressType: [FQDN]
    metadata.labels: [{a: b}]
    endpoints.0.deprecatedTopology: [{a: b}]
- name: ingress
  object:
    apiVersion: networking.k8s.io/v1
    kind: Ingress
    spec:
      ingressClassName: a
      defaultBackend: {resource: {apiGroup: a.example, kind: A, name: a}}
      tls: [{hosts: [a.example], secretName: a}]
      rules: [{host: a.example, http: {paths: [{path: /a, pathType: Prefix, backend: {service: {name: a, port: {number: 80}}}}]}}]
    status: {loadBalancer: {ingress: [{ip: 10.0.0.1}, {hostname: a.example}]}}
  also:
    spec.rules.0.host: ['*.example', 'a.*.example', 10.0.0.1]
    spec.rules.0.http.paths.0.backend.service.port.name: [a]
    metadata.annotations: [{kubernetes.io/ingress.class: b}]
- name: ingress-class
  object:
    apiVersion: networking.k8s.io/v1
    kind: IngressClass
    spec: {controller: example.com/a, parameters: {apiGroup: a.example, kind: A, name: a, scope: Namespace, namespace: a}}
- name: policy
  updates: false
  object:
    apiVersion: networking.k8s.io/v1
    kind: NetworkPolicy
    spec:
      podSelector: {matchLabels: {app: web}}
      policyTypes: [Ingress, Egress]
      ingress: [{ports: [{protocol: TCP, port: 80, endPort: 90}], from: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}]}]
      egress: [{ports: [{port: http}], to: [{namespaceSelector: {matchLabels: {app: web}}}]}]
  also:
    spec.egress.0.ports.0.endPort: [1]
    spec.ingress.0.from.0.podSelector: [{}]
- name: address
  object:
    apiVersion: networking.k8s.io/v1
    kind: IPAddress
    metadata: {name: 10.200.0.1}
    spec: {parentRef: {group: a.example, resource: things, namespace: a, name: a}}
- name: range
  object:
    apiVersion: networking.k8s.io/v1
    kind: ServiceCIDR
    spec: {cidrs: ['fd01::/112']}
  also:
    spec.cidrs: [['fd01::/112', 10.201.0.0/24], [10.201.0.1/24]]
