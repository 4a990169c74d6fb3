module rhea/e2e/clients/driver

go 1.27

require rhea/clients/go v0.0.0

replace rhea/clients/go => ../../../clients/go
