# The cluster keeps the nodes with which it was formed: choose the number once.
nodes: 3

image:
  repository: waymark
  tag: ""  # the chart's appVersion
  pullPolicy: IfNotPresent

storage:
  size: 100Gi
  className: ""  # the default class; take local or network SSDs

resources:
  requests:
    cpu: "1"
    memory: 2Gi
  limits:
    memory: 4Gi

# Settings by their names in the environment; `waymark node --print-defaults` lists them all.
settings:
  WAYMARK_LOG_FORMAT: json

# Nodes never share a machine. In a test cluster of one machine: ScheduleAnyway.
sharedMachine: DoNotSchedule
