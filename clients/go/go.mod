module rhea/clients/go

go 1.27
