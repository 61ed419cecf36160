module record

go 1.27.0

require github.com/hashicorp/hcl v1.0.0
