variable "version" { type = string }
variable "port" { type = number }
variable "python" { type = string }

job "web" {
  update { min_healthy_time = "1s" }
  group "web" {
    network {
      port "http" { static = var.port }
    }
    service {
      name = "web"
      port = "http"
      tags = ["v${var.version}"]
      check {
        type     = "http"
        path     = "/"
        interval = "2s"
        timeout  = "2s"
      }
    }
    task "web" {
      driver = "raw_exec"
      # A change of the environment replaces the allocation.
      env { VERSION = var.version }
      config {
        command = var.python
        args    = ["-m", "http.server", "-b", "127.0.0.1", "${var.port}"]
      }
      template {
        data        = "{{ key \"greeting\" }}{{ range service \"web\" }} {{ index .Tags 0 }}{{ end }}"
        destination = "local/rendered"
        change_mode = "noop"
      }
      logs { disabled = true }
    }
  }
}
