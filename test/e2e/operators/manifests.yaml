# Modelled on cert-manager: a webhook in a pod whose caBundle comes later, and a role that is aggregated into `view`.
# The pod runs the machine's own Node.js, because no image can be pulled in a test.
apiVersion: apps/v1
kind: Deployment
metadata: {name: webhook}
spec:
  selector: {matchLabels: {app: webhook}}
  template:
    metadata: {labels: {app: webhook}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsNonRoot: true, runAsUser: 1000}
      containers:
      - name: webhook
        image: skedia.local/web:1
        command: [/node, /webhook/webhook.mjs, /webhook, $(POD_IP), '10250']
        env:
        - {name: PLACE, value: pod}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        ports: [{name: https, containerPort: 10250}]
        readinessProbe: {httpGet: {scheme: HTTPS, port: https}, periodSeconds: 1, timeoutSeconds: 10}
        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        volumeMounts:
        - {name: webhook, mountPath: /webhook}
        - {name: node, mountPath: /node, readOnly: true}
        - {name: lib, mountPath: /lib, readOnly: true}
        - {name: lib64, mountPath: /lib64, readOnly: true}
      volumes:
      - {name: webhook, secret: {secretName: webhook}}
      - {name: node, hostPath: {path: NODE_BINARY, type: File}}
      - {name: lib, hostPath: {path: /usr/lib, type: Directory}}
      - {name: lib64, hostPath: {path: LOADER_FOLDER, type: Directory}}
---
apiVersion: v1
kind: Service
metadata: {name: webhook}
spec: {selector: {app: webhook}, ports: [{name: https, port: 443, targetPort: https, appProtocol: https}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: certificates}
webhooks:
- name: webhook.operators.test
  admissionReviewVersions: [v1]
  sideEffects: None
  timeoutSeconds: 30
  rules: [{apiGroups: [operators.test], apiVersions: [v1], operations: [CREATE], resources: [certificates]}]
  clientConfig: {service: {name: webhook, namespace: default, path: /mutate}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: certificates-view, labels: {rbac.authorization.k8s.io/aggregate-to-view: 'true'}}
rules: [{apiGroups: [operators.test], resources: [certificates], verbs: [get, list, watch]}]
---
# Modelled on ingress-nginx: a default class, a Job that runs once, and a webhook for Ingresses, here on the host.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: edge, annotations: {ingressclass.kubernetes.io/is-default-class: 'true'}}
spec: {controller: operators.test/edge}
---
apiVersion: batch/v1
kind: Job
metadata: {name: edge-admission-create}
spec:
  template:
    spec:
      restartPolicy: OnFailure
      nodeSelector: {kubernetes.io/os: linux}
      containers: [{name: create, image: 'skedia.local/web:1', command: ['true']}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: edge}
webhooks:
- name: edge.operators.test
  admissionReviewVersions: [v1]
  sideEffects: None
  rules: [{apiGroups: [networking.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [ingresses]}]
  clientConfig: {url: 'https://127.0.0.1:11399/validate'}
---
# Modelled on argo-cd: a StatefulSet whose settings are all optional, behind a NetworkPolicy.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: delivery}
spec:
  serviceName: delivery
  selector: {matchLabels: {app: delivery}}
  template:
    metadata: {labels: {app: delivery}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: delivery}}}}
      containers:
      - name: controller
        image: skedia.local/web:1
        env: [{name: TIMEOUT, valueFrom: {configMapKeyRef: {name: delivery, key: timeout, optional: true}}}]
        volumeMounts: [{name: tls, mountPath: /tls}]
      volumes: [{name: tls, secret: {secretName: delivery, optional: true, items: [{key: ca.crt, path: ca.crt}]}}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: delivery}
spec:
  podSelector: {matchLabels: {app: delivery}}
  ingress: [{from: [{namespaceSelector: {}}], ports: [{port: 8080}]}]
