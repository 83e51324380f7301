- name: pod
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1', imagePullPolicy: Always, command: [run], workingDir: /w, terminationMessagePolicy: File, stdin: true}]
      initContainers: [{name: i, image: web}]
      restartPolicy: Always
      activeDeadlineSeconds: 60
      terminationGracePeriodSeconds: 10
      serviceAccountName: web
      nodeName: n1
      hostname: web
      subdomain: web
      schedulerName: mine
      imagePullSecrets: [{name: pull}]
      readinessGates: [{conditionType: example.com/ready}]
      tolerations: [{key: a, operator: Equal, value: b, effect: NoExecute, tolerationSeconds: 5}]
    status:
      phase: Running
      qosClass: BestEffort
      conditions: [{type: example.com/ready, status: 'True'}]
      podIP: 10.1.0.1
      podIPs: [{ip: 10.1.0.1}, {ip: 'fd00::1'}]
      hostIP: 10.0.0.1
      hostIPs: [{ip: 10.0.0.1}]
  also:
    spec.containers.0.image: [' web']
    spec.initContainers.0.name: [c]
    spec.containers.0.restartPolicy: [Always]
    spec.initContainers.0.lifecycle: [{preStop: {exec: {command: [a]}}}]
    spec.initContainers.0.readinessProbe: [{exec: {command: [a]}}]
    spec.ephemeralContainers: [[{name: e, image: web}]]
    spec.serviceAccount: [old]
    spec.priority: [5]
    spec.priorityClassName: [missing, system-node-critical]
    spec.runtimeClassName: [missing]
    spec.overhead: [{cpu: 1m}]
    spec.schedulingGates: [[{name: a}]]
    spec.resources: [{limits: {cpu: '1'}}]
    spec.hostnameOverride: [web]
    metadata.annotations: [{controller.kubernetes.io/pod-deletion-cost: x}, {kubernetes.io/config.mirror: x}, {container.apparmor.security.beta.kubernetes.io/c: x}, {container.apparmor.security.beta.kubernetes.io/c: unconfined}, {container.apparmor.security.beta.kubernetes.io/d: unconfined}, {seccomp.security.alpha.kubernetes.io/pod: x}, {seccomp.security.alpha.kubernetes.io/pod: unconfined}, {scheduler.alpha.kubernetes.io/critical-pod: ''}]
- name: dns
  vary: [spec.dnsPolicy, spec.dnsConfig, spec.hostAliases]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      dnsPolicy: None
      dnsConfig: {nameservers: [10.0.0.1], searches: [a.example], options: [{name: ndots, value: '2'}]}
      hostAliases: [{ip: 10.0.0.1, hostnames: [a.example]}]
  also:
    spec.dnsConfig.nameservers: [[10.0.0.1, 10.0.0.2, 10.0.0.3, 10.0.0.4]]
    spec.dnsConfig.searches.0: [., a.example., _a.example]
- name: pod-security
  vary: [spec.os, spec.shareProcessNamespace, spec.hostPID, spec.securityContext]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      os: {name: linux}
      shareProcessNamespace: true
      hostPID: false
      securityContext:
        runAsUser: 1
        runAsGroup: 1
        fsGroup: 1
        fsGroupChangePolicy: OnRootMismatch
        supplementalGroups: [1]
        supplementalGroupsPolicy: Strict
        seLinuxChangePolicy: Recursive
        sysctls: [{name: net.ipv4.tcp_syncookies, value: '1'}, {name: kernel.shm_rmid_forced, value: '1'}]
        seccompProfile: {type: Localhost, localhostProfile: a/b}
        appArmorProfile: {type: Localhost, localhostProfile: a}
  also:
    spec.hostNetwork: [true]
    spec.hostIPC: [true]
    spec.securityContext.windowsOptions: [{runAsUserName: a}]
    spec.securityContext.runAsUser: [2147483648]
- name: windows
  vary: [spec.os, spec.hostNetwork, spec.securityContext]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      os: {name: windows}
      hostNetwork: true
      securityContext: {windowsOptions: {gmsaCredentialSpecName: a, gmsaCredentialSpec: b, runAsUserName: joe, hostProcess: true}}
  also:
    spec.hostPID: [true]
    spec.hostUsers: [false]
    spec.containers.0.securityContext: [{privileged: false}, {windowsOptions: {hostProcess: false}}]
- name: gated
  vary: [spec.schedulingGates, spec.nodeSelector, spec.affinity]
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      schedulingGates: [{name: example.com/a}]
      nodeSelector: {disk: ssd}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions: [{key: a, operator: In, values: [b]}]
              matchFields: [{key: metadata.name, operator: In, values: [n1]}]
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: a, operator: Gt, values: ['1']}]}}]
  also:
    spec.nodeSelector: [{disk: ssd, beta.kubernetes.io/os: linux}]
- name: pod-affinity
  vary: [spec.affinity, spec.topologySpreadConstraints]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: web}}, namespaces: [a], namespaceSelector: {matchLabels: {app: web}}, matchLabelKeys: [a], mismatchLabelKeys: [other]}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: zone, labelSelector: {}}}]
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, minDomains: 2, nodeAffinityPolicy: Honor, nodeTaintsPolicy: Honor, matchLabelKeys: [a], labelSelector: {matchLabels: {app: web}}}
  also:
    metadata.labels: [{a: b, other: c}]
    spec.topologySpreadConstraints.0.matchLabelKeys.0: [app]
- name: sidecar
  vary: [spec.initContainers]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      initContainers: [{name: i, image: web, restartPolicy: Always, startupProbe: {tcpSocket: {port: 80}}, lifecycle: {preStop: {sleep: {seconds: 1}}}}]
- name: ports
  vary: [spec.containers.0.ports]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers:
      - name: c
        image: web:1
        ports: [{name: http, containerPort: 80, hostPort: 80, hostIP: 10.0.0.1, protocol: TCP}, {containerPort: 81}]
  also:
    spec.hostNetwork: [true]
- name: host-ports
  vary: [spec.containers.0.ports]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      hostNetwork: true
      containers:
      - name: c
        image: web:1
        ports: [{containerPort: 80, hostPort: 80}]
- name: environment
  vary: [spec.containers.0.env, spec.containers.0.envFrom]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers:
      - name: c
        image: web:1
        env:
        - {name: A, value: b}
        - {name: B, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}}
        - {name: C, valueFrom: {resourceFieldRef: {containerName: c, resource: limits.cpu, divisor: 1m}}}
        - {name: D, valueFrom: {configMapKeyRef: {name: a, key: b}}}
        - {name: E, valueFrom: {secretKeyRef: {name: a, key: b}}}
        envFrom: [{prefix: A, configMapRef: {name: a}}, {secretRef: {name: a}}]
  also:
    spec.containers.0.env.0.name: [A=B]
    spec.containers.0.envFrom.0.prefix: [A=B]
    spec.containers.0.env.1.value: [a]
    spec.containers.0.env.1.valueFrom.secretKeyRef: [{name: a, key: b}]
    spec.containers.0.env.1.valueFrom.fieldRef.fieldPath: [metadata.labels, "metadata.labels['a']", "metadata.labels['a b']", "spec.nodeName['a']", status.hostIPs, status.phase]
    spec.containers.0.env.2.valueFrom.resourceFieldRef.resource: [limits.memory]
    spec.containers.0.envFrom.0.secretRef: [{name: a}]
- name: resources
  vary: [spec.containers.0.resources, spec.containers.0.resizePolicy]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers:
      - name: c
        image: web:1
        resources:
          limits: {cpu: 500m, memory: 1Gi, example.com/gpu: 1k, hugepages-2Mi: 4Mi}
          requests: {cpu: 100m, memory: 1Mi, example.com/gpu: 1k, hugepages-2Mi: 4Mi}
        resizePolicy: [{resourceName: cpu, restartPolicy: RestartContainer}]
  also:
    spec.restartPolicy: [Never]
    spec.containers.0.resources: [{limits: {hugepages-2Mi: 2Mi}}, {limits: {cpu: 1m, hugepages-2Mi: 3Mi}}, {limits: {example.com/gpu: 1500m}}, {limits: {pods: '1'}}, {limits: {requests.example.com/a: '1'}}]
- name: probes
  vary: [spec.containers.0.livenessProbe, spec.containers.0.readinessProbe, spec.containers.0.startupProbe, spec.containers.0.lifecycle]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers:
      - name: c
        image: web:1
        livenessProbe:
          httpGet: {path: /, port: 80, scheme: HTTP, httpHeaders: [{name: A, value: b}]}
          initialDelaySeconds: 1
          timeoutSeconds: 2
          periodSeconds: 2
          successThreshold: 1
          failureThreshold: 2
          terminationGracePeriodSeconds: 2
        readinessProbe: {grpc: {port: 80}, successThreshold: 2}
        startupProbe: {exec: {command: [a]}, successThreshold: 1}
        lifecycle: {postStart: {httpGet: {port: http}}, preStop: {sleep: {seconds: 5}}}
  also:
    spec.containers.0.readinessProbe.terminationGracePeriodSeconds: [1]
    spec.containers.0.startupProbe.tcpSocket: [{port: 1}]
    spec.containers.0.lifecycle.stopSignal: [SIGINT]
- name: container-security
  vary: [spec.containers.0.securityContext]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers:
      - name: c
        image: web:1
        securityContext:
          privileged: false
          allowPrivilegeEscalation: false
          capabilities: {add: [NET_ADMIN]}
          runAsUser: 1
          runAsGroup: 1
          procMount: Default
          seccompProfile: {type: RuntimeDefault}
          appArmorProfile: {type: RuntimeDefault}
  also:
    spec.containers.0.securityContext.procMount: [Unmasked]
    spec.containers.0.securityContext.capabilities.add.0: [CAP_SYS_ADMIN]
- name: mounts
  vary: [spec.containers.0.volumeMounts, spec.containers.0.volumeDevices]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      volumes: [{name: a}, {name: other, persistentVolumeClaim: {claimName: a}}]
      containers:
      - name: c
        image: web:1
        volumeMounts:
        - {name: a, mountPath: /a, subPath: a, readOnly: true, recursiveReadOnly: Enabled, mountPropagation: None}
        - {name: a, mountPath: /b, subPathExpr: a, mountPropagation: HostToContainer}
        volumeDevices: [{name: other, devicePath: /d}]
  also:
    spec.containers.0.volumeMounts.0.subPathExpr: [a]
    spec.containers.0.volumeDevices.0.name: [a]
    spec.containers.0.volumeDevices.0.devicePath: [/a]
- name: volume
  vary: [spec.volumes]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, emptyDir: {medium: Memory, sizeLimit: 1Gi}}]
  also:
    spec.volumes.0.secret: [{secretName: a}]
